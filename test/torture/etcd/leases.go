package main

// A lease must last for its acknowledged TTL, counted from when the request was sent.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	leaseTTL = 2
	lockKey  = "lock"

	// The server counts whole milliseconds.
	rounding = 2 * time.Millisecond
)

// A tenure is a time during which a key certainly belonged to one lease.
type tenure struct {
	lease       clientv3.LeaseID
	from, until time.Time
}

var (
	tenuresMutex sync.Mutex
	tenures      []*tenure // of the lock
)

func promised(sent time.Time, ttl int64) time.Time {
	return sent.Add(time.Duration(ttl)*time.Second - rounding)
}

// acquire creates a key under a new lease, or returns nil.
func acquire(ctx context.Context, member *clientv3.Client, key string) *tenure {
	sent := time.Now()
	grant, err := member.Grant(ctx, leaseTTL)
	if failed(err) {
		return nil
	}
	response, err := member.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", 0)).
		Then(clientv3.OpPut(key, "", clientv3.WithLease(grant.ID))).Commit()
	if failed(err) || !response.Succeeded {
		return nil
	}
	return &tenure{grant.ID, time.Now(), promised(sent, grant.TTL)}
}

// renewLate sends a keep-alive at about the moment when the leader expires the lease.
func (t *tenure) renewLate(ctx context.Context, member *clientv3.Client, random *rand.Rand) bool {
	time.Sleep(time.Until(t.until) + time.Duration(random.IntN(80)-20)*time.Millisecond)
	sent := time.Now()
	response, err := member.KeepAliveOnce(ctx, t.lease)
	if failed(err) {
		return false
	}
	t.until = promised(sent, response.TTL)
	count("renewals")
	return true
}

func lease(ctx context.Context, member *clientv3.Client, random *rand.Rand) {
	key := fmt.Sprint("leased/", random.Uint64())
	t := acquire(ctx, member, key)
	for alive := t != nil; alive; alive = t.renewLate(ctx, member, random) {
		time.Sleep(time.Until(t.until) - 300*time.Millisecond)
		response, err := member.Get(ctx, key)
		if left := time.Until(t.until); !failed(err) && left > 0 {
			count("lease checks")
			if response.Count == 0 {
				violation("lease %x ended at least %v before its acknowledged TTL", t.lease, left)
			}
		}
	}
}

// lock takes the lock, and either releases it or lets it expire after a late renewal.
func lock(ctx context.Context, member *clientv3.Client, random *rand.Rand) {
	t := acquire(ctx, member, lockKey)
	if t == nil {
		return
	}
	time.Sleep(100 * time.Millisecond)
	if now := time.Now(); random.IntN(4) > 0 && now.Before(t.until) {
		t.until = now
		_, err := member.Revoke(ctx, t.lease)
		failed(err)
	} else {
		t.renewLate(ctx, member, random)
	}
	if t.from.Before(t.until) {
		tenuresMutex.Lock()
		defer tenuresMutex.Unlock()
		tenures = append(tenures, t)
		count("locks")
	}
}

func checkMutualExclusion() {
	slices.SortFunc(tenures, func(a, b *tenure) int { return a.from.Compare(b.from) })
	for i := 1; i < len(tenures); i++ {
		if a, b := tenures[i-1], tenures[i]; b.from.Before(a.until) {
			violation("leases %x and %x both held the lock at %v", a.lease, b.lease, b.from)
		}
	}
}
