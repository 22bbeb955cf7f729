package main

// One key is changed by compare-and-swap only, so its value must always equal its version.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const counterKey = "counter"

var (
	acknowledged atomic.Int64 // a recently acknowledged version
	written      sync.Map     // all acknowledged versions
)

// readCounter returns the counter's version and the store's revision.
func readCounter(ctx context.Context, member *clientv3.Client) (version, revision int64, ok bool) {
	known := acknowledged.Load()
	response, err := member.Get(ctx, counterKey)
	if failed(err) {
		return 0, 0, false
	}
	for _, kv := range response.Kvs {
		version = kv.Version
	}
	if version < known {
		violation("read version %d after version %d was acknowledged", version, known)
	}
	return version, response.Header.Revision, true
}

func increment(ctx context.Context, member *clientv3.Client, _ *rand.Rand) {
	version, _, ok := readCounter(ctx, member)
	if !ok {
		return
	}
	response, err := member.Txn(ctx).
		If(clientv3.Compare(clientv3.Version(counterKey), "=", version)).
		Then(clientv3.OpPut(counterKey, fmt.Sprint(version+1))).Commit()
	if failed(err) || !response.Succeeded {
		return
	}
	if _, twice := written.LoadOrStore(version+1, true); twice {
		violation("two transactions wrote version %d", version+1)
	}
	acknowledged.Store(version + 1)
	count("transactions")
}

// A watcher must see every version once and in order, unless it is told of a compaction.
type watcher struct {
	member   *clientv3.Client
	version  atomic.Int64
	revision int64 // 0: it must read the counter first
}

func startWatcher(member *clientv3.Client) *watcher {
	w := &watcher{member: member}
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			w.follow()
		}
	}()
	return w
}

func (w *watcher) follow() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if w.revision == 0 {
		version, revision, ok := readCounter(ctx, w.member)
		if !ok {
			return
		}
		w.version.Store(version)
		w.revision = revision
	}
	for response := range w.member.Watch(ctx, counterKey, clientv3.WithRev(w.revision+1)) {
		if response.CompactRevision != 0 {
			w.revision = 0
			count("compacted watches")
		}
		for _, event := range response.Events {
			wanted := w.version.Swap(event.Kv.Version) + 1
			if event.Kv.Version != wanted || string(event.Kv.Value) != fmt.Sprint(wanted) {
				violation("a watcher expected version %d and got %v", wanted, event)
			}
			w.revision = event.Kv.ModRevision
			count("events")
		}
	}
}

func (w *watcher) drain() {
	deadline := time.Now().Add(2 * time.Minute)
	for w.version.Load() < acknowledged.Load() {
		if time.Now().After(deadline) {
			violation("the watcher of %v stays at %d", w.member.Endpoints(), w.version.Load())
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}
