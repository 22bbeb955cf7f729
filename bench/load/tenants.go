package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// beside runs a workload while another client writes and watches five times a second. That goes
// on for a while afterwards, because a server may defer work. It adds the neighbor's worst waits.
func (r run) beside(workload func() figures) figures {
	const key, aftermath = "/neighbor", 5 * time.Second
	neighbor := connect(strings.Split(*endpoints, ",")[0], *role)
	events := neighbor.Watch(r, key, clientv3.WithCreatedNotify())
	<-events
	var write, event time.Duration
	var group sync.WaitGroup
	ctx, stop := context.WithCancel(r)
	failures := 0
	group.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			begin := time.Now()
			response, err := neighbor.Put(r, key, "")
			write = max(write, time.Since(begin))
			if err != nil {
				failures++
				continue
			}
			for revision := int64(0); revision < response.Header.Revision; {
				arrived := <-events
				revision = must(arrived, arrived.Err()).Events[len(arrived.Events)-1].Kv.ModRevision
			}
			event = max(event, time.Since(begin))
		}
	})
	result := workload()
	time.Sleep(aftermath)
	stop()
	group.Wait()
	result["write"], result["event"] = write.Seconds(), event.Seconds()
	result["failures"] = float64(failures)
	return result
}

// staleWatchers changes a key for each watcher, and resumes them all from an old revision. It
// returns when they exist, with a function that waits for their events.
func (r run) staleWatchers() (wait func()) {
	member := r.members[0]
	key := func(n int) string { return fmt.Sprintf("%squiet/%d/", r.prefix, n) }
	r.repeat(*watchers, func(member *clientv3.Client, _, n int) { must(member.Put(r, key(n), "")) })
	var created, served sync.WaitGroup
	created.Add(*watchers)
	for n := range *watchers {
		served.Go(func() {
			responses := member.Watch(r, key(n), clientv3.WithPrefix(),
				clientv3.WithRev(*fromRevision), clientv3.WithCreatedNotify())
			<-responses
			created.Done()
			response := <-responses
			must(response, response.Err())
		})
	}
	created.Wait()
	return served.Wait
}

// resume times another client's first event behind stale watchers.
func (r run) resume() figures {
	const key = "/neighbor"
	neighbor := connect(strings.Split(*endpoints, ",")[0], *role)
	must(neighbor.Get(r, key))
	wait := r.staleWatchers()
	start := time.Now()
	revision := must(neighbor.Put(r, key, "")).Header.Revision
	response := <-neighbor.Watch(r, key, clientv3.WithRev(revision))
	must(response, response.Err())
	event := time.Since(start).Seconds()
	wait()
	return figures{"event": event, "seconds": time.Since(start).Seconds(), "operations": 1}
}

func (r run) stale() figures {
	return r.repeat(1, func(*clientv3.Client, int, int) { r.staleWatchers()() })
}

// churn opens and cancels watches.
func (r run) churn() figures {
	return r.repeat(*operations, func(member *clientv3.Client, _, _ int) {
		ctx, cancel := context.WithCancel(r)
		defer cancel()
		<-member.Watch(ctx, r.prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	})
}

// overfill puts objects, and counts those that a quota refuses.
func (r run) overfill() figures {
	var mutex sync.Mutex
	refused := 0
	result := r.repeat(*count, func(member *clientv3.Client, _, n int) {
		_, err := member.Put(r, r.prefix+r.key(n), r.value(n))
		mutex.Lock()
		defer mutex.Unlock()
		if errors.Is(err, rpctypes.ErrNoSpace) {
			refused++
		} else {
			must(n, err)
		}
	})
	result["refused"] = float64(refused)
	return result
}

// idle simulates small control planes until it is interrupted. Tenant N has the role tN and the
// prefix /tN/. It watches ten kinds, and renews a Lease every two seconds.
func (r run) idle() figures {
	urls := strings.Split(*endpoints, ",")
	var group sync.WaitGroup
	for n := range *count {
		name := fmt.Sprint("t", n)
		client := connect(urls[n%len(urls)], name)
		var events clientv3.WatchChan
		for kind := 9; kind >= 0; kind-- {
			events = client.Watch(r, fmt.Sprintf("/%s/%d/", name, kind), clientv3.WithPrefix(),
				clientv3.WithCreatedNotify())
			<-events
		}
		group.Go(func() {
			for time.Sleep(rand.N(2 * time.Second)); interrupted.Err() == nil; {
				must(client.Put(r, fmt.Sprintf("/%s/0/lease", name), r.value(n)))
				if response := <-events; len(response.Events) == 0 {
					log.Fatal(name, " lost its watch: ", response.Err())
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
	log.Print("ready")
	group.Wait()
	return figures{}
}
