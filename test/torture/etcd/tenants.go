package main

// A tenant's keys are deleted by the deletion worker while a neighbor writes. Every member's
// history must then have both. That is checked at once, because a compaction or a rebuild would
// hide a loss from the checks at the end.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// A deletion is large from 2 MB on, counting 1 kB more for each key.
	tenantKeys  = 600
	keysPerTxn  = 50
	valueBytes  = 3000
	neighborKey = "neighbor"
)

// A tenant has a prefix of its own, because a write that has failed may still take effect.
type tenant struct {
	prefix    string
	filled    int64   // the revision at which it had all keys
	neighbors []int64 // the revisions that the neighbor wrote during the deletion
}

func incompressible(random *rand.Rand) string {
	value := make([]byte, valueBytes)
	for i := range value {
		value[i] = byte(random.Uint32())
	}
	return string(value)
}

// insist repeats a request at the members in turn, until it succeeds or the context ends.
func insist(ctx context.Context, members []*clientv3.Client, at *int,
	request func(context.Context, *clientv3.Client) error) bool {
	for ; ctx.Err() == nil; *at = (*at + 1) % len(members) {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := request(attempt, members[*at])
		cancel()
		if !failed(err) {
			return true
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}

func (t *tenant) fill(ctx context.Context, members []*clientv3.Client, at *int, value string) {
	for first := 0; first < tenantKeys; first += keysPerTxn {
		puts := make([]clientv3.Op, keysPerTxn)
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprint(t.prefix, first+i), value)
		}
		insist(ctx, members, at, func(ctx context.Context, member *clientv3.Client) error {
			response, err := member.Txn(ctx).Then(puts...).Commit()
			if err == nil {
				t.filled = response.Header.Revision
			}
			return err
		})
	}
}

func (t *tenant) deleteBesideNeighbor(ctx context.Context, member *clientv3.Client, value string) error {
	var neighbor sync.WaitGroup
	defer neighbor.Wait()
	deleting, stop := context.WithCancel(ctx)
	defer stop()
	neighbor.Go(func() {
		for deleting.Err() == nil {
			if response, err := member.Put(deleting, neighborKey, value); !failed(err) {
				t.neighbors = append(t.neighbors, response.Header.Revision)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	_, err := member.Delete(ctx, t.prefix, clientv3.WithPrefix())
	return err
}

func (t *tenant) checkHistory(ctx context.Context, member *clientv3.Client) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	response, err := member.Get(ctx, t.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly(),
		clientv3.WithRev(t.filled))
	if failed(err) {
		return
	}
	if len(response.Kvs) != tenantKeys {
		violation("%v has %d keys of %s at revision %d", member.Endpoints(), len(response.Kvs),
			t.prefix, t.filled)
	}
	for _, revision := range t.neighbors {
		response, err := member.Get(ctx, neighborKey, clientv3.WithKeysOnly(), clientv3.WithRev(revision))
		if failed(err) {
			return
		}
		if len(response.Kvs) != 1 || response.Kvs[0].ModRevision != revision {
			violation("%v has %v at the neighbor's revision %d", member.Endpoints(), response.Kvs, revision)
		}
		count("history checks")
	}
}

// deleteTenants fills and deletes one tenant after another, until the context ends.
func deleteTenants(ctx context.Context, members []*clientv3.Client, random *rand.Rand) {
	for n := 0; ; n++ {
		t := tenant{prefix: fmt.Sprintf("tenant/%d/", n)}
		at, value := random.IntN(len(members)), incompressible(random)
		t.fill(ctx, members, &at, value)
		if !insist(ctx, members, &at, func(ctx context.Context, member *clientv3.Client) error {
			return t.deleteBesideNeighbor(ctx, member, value)
		}) {
			return
		}
		count("large deletions")
		var checks sync.WaitGroup
		for _, member := range members {
			checks.Go(func() { t.checkHistory(ctx, member) })
		}
		checks.Wait()
		time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
	}
}
