package main

import (
	"errors"
	"log"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var workloads = map[string]func(run) figures{
	"fill": run.fill, "update": run.update, "read": run.read, "list": run.list,
	"delete": run.delete, "revoke": run.revoke, "grant": run.grant, "keepalive": run.keepAlive,
	"create": run.create, "trickle": run.trickle, "busy-read": run.busyRead, "put": run.put,
	"drop": run.drop, "resume": run.resume, "stale": run.stale, "churn": run.churn,
	"overfill": run.overfill, "idle": run.idle,
}

func (r run) fill() figures {
	const batch = 100
	debug.SetGCPercent(1000)
	lease := clientv3.NoLease
	if *leaseTTL > 0 {
		lease = must(r.members[0].Grant(r, *leaseTTL)).ID
	}
	result := r.repeat((*count-*first+batch-1)/batch, func(member *clientv3.Client, _, i int) {
		var puts []clientv3.Op
		for n := *first + i*batch; n < min(*first+(i+1)*batch, *count); n++ {
			key := r.prefix + r.key(n)
			puts = append(puts, clientv3.OpPut(key, r.value(n), clientv3.WithLease(lease)))
		}
		must(member.Txn(r).Then(puts...).Commit())
	})
	result["bytes"] = float64(len(r.value(0)))
	return result
}

// create fills with kube-apiserver's request, one object at a time.
func (r run) create() figures {
	result := r.repeat(*count, func(_ *clientv3.Client, _, n int) {
		key := r.prefix + r.key(n)
		if !must(r.members[0].Txn(r).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).
			Then(clientv3.OpPut(key, r.value(n))).Commit()).Succeeded {
			log.Fatal("unexpected conflict on ", key)
		}
	})
	result["bytes"] = float64(len(r.value(0)))
	return result
}

// update sends kube-apiserver's compare-and-swap while every member has a watcher. Its time
// includes the delivery of the last event.
func (r run) update() figures {
	var listing []clientv3.OpOption
	if !*anyRevision {
		listing = append(listing, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	}
	stored := must(r.members[0].Get(r, r.prefix, listing...))
	revisions := map[string]*int64{}
	for _, kv := range stored.Kvs {
		revisions[string(kv.Key)] = &kv.ModRevision
	}
	var undelivered sync.WaitGroup
	for _, member := range r.members {
		responses := member.Watch(r, r.prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(),
			clientv3.WithRev(stored.Header.Revision+1), clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				undelivered.Add(-must(len(response.Events), response.Err()))
			}
		}()
	}
	start := time.Now()
	result := r.repeat(*operations, func(member *clientv3.Client, client, _ int) {
		// Each client has its own objects, so no comparison fails.
		n := rand.N(*count / *clients)**clients + client
		key := r.prefix + r.key(n)
		undelivered.Add(len(r.members))
		operator, revision := "=", revisions[key]
		if *anyRevision {
			operator, revision = ">", new(int64)
		}
		response := must(member.Txn(r).
			If(clientv3.Compare(clientv3.ModRevision(key), operator, *revision)).
			Then(clientv3.OpPut(key, r.value(n))).Else(clientv3.OpGet(key)).Commit())
		if !response.Succeeded {
			log.Fatal("unexpected conflict on ", key)
		}
		*revision = response.Header.Revision
	})
	timeout := time.AfterFunc(time.Minute, func() { log.Fatal("watch events are missing") })
	undelivered.Wait()
	timeout.Stop()
	result["seconds"] = time.Since(start).Seconds()
	return result
}

// put writes without a comparison, and nobody watches.
func (r run) put() figures {
	return r.repeat(*operations, func(member *clientv3.Client, _, _ int) {
		n := rand.N(*count)
		must(member.Put(r, r.prefix+r.key(n), r.value(n)))
	})
}

func (r run) read() figures {
	return r.repeat(*operations, func(member *clientv3.Client, _, _ int) {
		must(member.Get(r, r.prefix+r.key(rand.N(*count))))
	})
}

// busyRead reads during 100 writes per second, for which a linearizable read may have to wait.
func (r run) busyRead() figures {
	r.writeSteadily()
	return r.read()
}

// writeSteadily makes 100 writes per second, if their latency stays below 80 ms.
func (r run) writeSteadily() {
	const writers = 8
	ticks := time.Tick(10 * time.Millisecond)
	for writer := range writers {
		go func() {
			for range ticks {
				n := rand.N(*count/writers)*writers + writer
				if _, err := r.members[0].Put(r, r.prefix+r.key(n), r.value(n)); r.Err() == nil {
					must(n, err)
				}
			}
		}()
	}
}

func (r run) trickle() figures {
	r.writeSteadily()
	time.Sleep(*duration)
	return figures{"seconds": duration.Seconds()}
}

// list reads the objects in pages at one revision, during 100 writes per second.
func (r run) list() figures {
	r.writeSteadily()
	start, done, firstSeconds := time.Now(), 0, 0.0
	result := r.repeat(1, func(member *clientv3.Client, _, _ int) {
		key, revision := r.prefix, int64(0)
		for left := *count; left > 0; left -= *limit {
			page := must(member.Get(r, key, clientv3.WithLimit(int64(*limit)),
				clientv3.WithRev(revision), clientv3.WithRange(clientv3.GetPrefixRangeEnd(r.prefix))))
			if page.Count != int64(left) {
				log.Fatalf("a page counts %d keys instead of %d", page.Count, left)
			}
			if revision == 0 {
				revision, firstSeconds = page.Header.Revision, time.Since(start).Seconds()
			}
			if done++; done == *pages {
				break
			}
			key = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		}
	})
	result["first"] = 1000 * firstSeconds
	result["later"] = 1000 * (result["seconds"] - firstSeconds) / float64(max(done-1, 1))
	return result
}

// remove times one request that must delete all objects. A server may report a timeout and still
// complete it, as etcd does after 7 s.
func (r run) remove(request func(*clientv3.Client) error) figures {
	return r.repeat(1, func(member *clientv3.Client, _, _ int) {
		for failure := request(member); ; time.Sleep(100 * time.Millisecond) {
			left, err := member.Get(r, r.prefix+r.key(0))
			if err == nil && left.Count == 0 {
				return
			}
			if !errors.Is(failure, rpctypes.ErrTimeout) {
				log.Fatal("keys are left: ", failure)
			}
		}
	})
}

func (r run) drop() figures {
	return r.remove(func(member *clientv3.Client) error {
		_, err := member.Delete(r, r.prefix, clientv3.WithPrefix())
		return err
	})
}

func (r run) delete() figures {
	return r.beside(r.drop)
}

func (r run) revoke() figures {
	lease := clientv3.LeaseID(must(r.members[0].Get(r, r.prefix+r.key(0))).Kvs[0].Lease)
	return r.beside(func() figures {
		return r.remove(func(member *clientv3.Client) error {
			_, err := member.Revoke(r, lease)
			return err
		})
	})
}

func (r run) grant() figures {
	return r.repeat(*count, func(member *clientv3.Client, _, _ int) {
		must(member.Grant(r, *leaseTTL))
	})
}

// keepAlive renews leases for the duration, and counts those that the client or the server lost.
func (r run) keepAlive() figures {
	var alive sync.Map
	r.repeat(*count, func(member *clientv3.Client, _, _ int) {
		id := must(member.Grant(r, *leaseTTL)).ID
		responses := must(member.KeepAlive(r, id))
		alive.Store(id, true)
		go func() {
			for range responses {
			}
			alive.Delete(id)
		}()
	})
	time.Sleep(*duration)
	lost := *count
	for _, lease := range must(r.members[0].Leases(r)).Leases {
		if _, ok := alive.Load(lease.ID); ok {
			lost--
		}
	}
	return figures{"lost": float64(lost), "operations": float64(*count),
		"seconds": duration.Seconds()}
}
