package main

import (
	"log"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var workloads = map[string]func(run) figures{
	"fill": run.fill, "update": run.update, "read": run.read, "list": run.list,
	"delete": run.delete, "revoke": run.revoke, "grant": run.grant, "keepalive": run.keepAlive,
}

func (r run) fill() figures {
	const batch = 100
	lease := clientv3.NoLease
	if *leaseTTL > 0 {
		lease = must(r.members[0].Grant(r, *leaseTTL)).ID
	}
	result := r.repeat((*count+batch-1)/batch, func(member *clientv3.Client, _, i int) {
		var puts []clientv3.Op
		for n := i * batch; n < min((i+1)*batch, *count); n++ {
			key := r.prefix + r.key(n)
			puts = append(puts, clientv3.OpPut(key, r.value(n), clientv3.WithLease(lease)))
		}
		must(member.Txn(r).Then(puts...).Commit())
	})
	result["bytes"] = float64(len(r.value(0)))
	return result
}

// update sends kube-apiserver's compare-and-swap while every member has a watcher. Its time
// includes the delivery of the last event.
func (r run) update() figures {
	stored := must(r.members[0].Get(r, r.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()))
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
	result := r.repeat(0, func(member *clientv3.Client, client, _ int) {
		// Each client has its own objects, so no comparison fails.
		n := rand.N(*count / *clients)**clients + client
		key := r.prefix + r.key(n)
		undelivered.Add(len(r.members))
		response := must(member.Txn(r).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", *revisions[key])).
			Then(clientv3.OpPut(key, r.value(n))).Else(clientv3.OpGet(key)).Commit())
		if !response.Succeeded {
			log.Fatal("unexpected conflict on ", key)
		}
		*revisions[key] = response.Header.Revision
	})
	timeout := time.AfterFunc(time.Minute, func() { log.Fatal("watch events are missing") })
	undelivered.Wait()
	timeout.Stop()
	result["seconds"] = time.Since(start).Seconds()
	return result
}

func (r run) read() figures {
	return r.repeat(0, func(member *clientv3.Client, _, _ int) {
		must(member.Get(r, r.prefix+r.key(rand.N(*count))))
	})
}

// list reads all objects in pages of 500 at one revision, during 100 writes per second.
func (r run) list() figures {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	go func() {
		for range ticker.C {
			n := rand.N(*count)
			if _, err := r.members[0].Put(r, r.prefix+r.key(n), r.value(n)); r.Err() == nil {
				must(n, err)
			}
		}
	}()
	return r.repeat(1, func(member *clientv3.Client, _, _ int) {
		key, revision := r.prefix, int64(0)
		for left := *count; left > 0; left -= 500 {
			page := must(member.Get(r, key, clientv3.WithLimit(500), clientv3.WithRev(revision),
				clientv3.WithRange(clientv3.GetPrefixRangeEnd(r.prefix))))
			if page.Count != int64(left) {
				log.Fatalf("a page counts %d keys instead of %d", page.Count, left)
			}
			if revision == 0 {
				revision = page.Header.Revision
			}
			key = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		}
	})
}

// remove times one request that must delete all objects.
func (r run) remove(request func(*clientv3.Client)) figures {
	result := r.repeat(1, func(member *clientv3.Client, _, _ int) { request(member) })
	left := must(r.members[0].Get(r, r.prefix, clientv3.WithPrefix(), clientv3.WithCountOnly()))
	if left.Count != 0 {
		log.Fatalf("%d keys are left", left.Count)
	}
	return result
}

func (r run) delete() figures {
	return r.remove(func(member *clientv3.Client) {
		must(member.Delete(r, r.prefix, clientv3.WithPrefix()))
	})
}

func (r run) revoke() figures {
	lease := clientv3.LeaseID(must(r.members[0].Get(r, r.prefix+r.key(0))).Kvs[0].Lease)
	return r.remove(func(member *clientv3.Client) { must(member.Revoke(r, lease)) })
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
	return figures{"lost": float64(lost), "seconds": duration.Seconds()}
}
