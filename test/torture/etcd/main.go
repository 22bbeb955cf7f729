// The etcd clients of the torture test.
//
//	etcd SEED CA_FILE URL...
//
// Each member gets its own clients, which log in as app:secret. They run until standard input
// ends, by when the faults must have ended. Requests may fail at any time; a wrong response is
// printed as a VIOLATION. The last lines count what was checked.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

var (
	countsMutex sync.Mutex
	counts      = map[string]int{"violations": 0}
)

func count(what string) {
	countsMutex.Lock()
	defer countsMutex.Unlock()
	counts[what]++
}

func violation(format string, arguments ...any) {
	log.Printf("VIOLATION: "+format, arguments...)
	count("violations")
}

// failed tells whether a request failed. No fault justifies an error about valid credentials.
func failed(err error) bool {
	if errors.Is(err, rpctypes.ErrAuthFailed) || errors.Is(err, rpctypes.ErrPermissionDenied) {
		violation("%v", err)
	}
	return err != nil
}

// A step is one round of a client. Its context bounds the whole round.
type step func(context.Context, *clientv3.Client, *rand.Rand)

func login(ctx context.Context, member *clientv3.Client, _ *rand.Rand) {
	if _, err := member.Authenticate(ctx, "app", "secret"); !failed(err) {
		count("logins")
	}
	if _, err := member.Authenticate(ctx, "app", "wrong"); err == nil {
		violation("a wrong password was accepted")
	}
	time.Sleep(2 * time.Second)
}

func connect(caFile, url string) *clientv3.Client {
	tls, err := transport.TLSInfo{TrustedCAFile: caFile}.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	redial := grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: 5 * time.Second,
		Backoff: backoff.Config{BaseDelay: time.Second / 4, Multiplier: 1, MaxDelay: time.Second}})
	member, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: tls,
		Username: "app", Password: "secret", DialTimeout: time.Minute,
		DialOptions: []grpc.DialOption{redial}, Logger: zap.NewNop()})
	if err != nil {
		log.Fatal(err)
	}
	return member
}

func main() {
	seed, err := strconv.ParseUint(os.Args[1], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	var members []*clientv3.Client
	var watchers []*watcher
	for m, url := range os.Args[3:] {
		member := connect(os.Args[2], url)
		members = append(members, member)
		watchers = append(watchers, startWatcher(member))
		for s, round := range []step{login, increment, lock, lease, lease, lease, lease, lease} {
			random := rand.New(rand.NewPCG(seed, uint64(m<<8|s)))
			clients.Go(func() {
				for running.Err() == nil {
					ctx, cancel := context.WithTimeout(running, 15*time.Second)
					round(ctx, member, random)
					cancel()
					time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
				}
			})
		}
	}
	clients.Go(func() { deleteTenants(running, members, rand.New(rand.NewPCG(seed, 1<<16))) })
	fmt.Println("started")
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		log.Fatal(err)
	}
	stop()
	clients.Wait()
	for _, w := range watchers {
		w.drain()
	}
	checkMutualExclusion()
	countsMutex.Lock()
	for what, n := range counts {
		fmt.Printf("etcd %s: %d\n", what, n)
	}
}
