// Load runs one workload against etcd endpoints and prints its figures as JSON.
//
//	load -endpoints A,B,C -tls DIRECTORY [flags] WORKLOAD
//
// Any failed request ends it with an error. bench/production is its driver.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "", "URLs, separated by commas")
	directory = flag.String("tls", "", "directory with ca.crt, ROLE.crt and ROLE.key")
	role      = flag.String("role", "app", "name of the client certificate")
	tenant    = flag.String("tenant", "", "replaces /registry in the keys")
	kindName  = flag.String("kind", "pods", "pods, leases or blobs")
	count     = flag.Int("count", 20000, "number of objects or etcd leases")
	clients   = flag.Int("clients", 64, "concurrent requests")
	duration  = flag.Duration("duration", 3*time.Second, "length of a timed workload")
	rate      = flag.Float64("rate", 0, "requests per second of all clients; 0 is no limit")
	leaseTTL  = flag.Int64("ttl", 0, "TTL of etcd leases in seconds; fill attaches its keys to one")

	first       = flag.Int("first", 0, "number of objects that fill skips")
	operations  = flag.Int("operations", 0, "number of updates or reads, instead of a duration")
	limit       = flag.Int("limit", 500, "objects in a page of list")
	pages       = flag.Int("pages", 0, "number of pages after which list stops")
	anyRevision = flag.Bool("any-revision", false, "update only compares that the key exists")

	watchers     = flag.Int("watchers", 300, "number of watchers that resume and stale resume")
	fromRevision = flag.Int64("from-revision", 0, "revision from which they do")
)

// Workloads without a fixed length end at SIGINT.
var interrupted, _ = signal.NotifyContext(context.Background(), os.Interrupt)

type figures map[string]float64

// A run has one connection to each endpoint, like one API server on each member.
type run struct {
	context.Context
	kind
	members []*clientv3.Client
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// repeat calls operation concurrently, total times, or for the duration if total is 0.
func (r run) repeat(total int, operation func(member *clientv3.Client, client, i int)) figures {
	var next atomic.Int64
	var group sync.WaitGroup
	latencies := make([][]float64, *clients)
	start := time.Now()
	for client := range *clients {
		group.Go(func() {
			for {
				i := int(next.Add(1) - 1)
				if *rate > 0 {
					due := time.Duration(float64(i) / *rate * float64(time.Second))
					if due > *duration {
						return
					}
					time.Sleep(due - time.Since(start))
				}
				begin := time.Now()
				if total > 0 && i >= total || total == 0 && begin.Sub(start) > *duration {
					return
				}
				operation(r.members[i%len(r.members)], client, i)
				latencies[client] = append(latencies[client], time.Since(begin).Seconds()*1000)
			}
		})
	}
	group.Wait()
	seconds := time.Since(start).Seconds()
	all := slices.Concat(latencies...)
	slices.Sort(all)
	return figures{"operations": float64(len(all)), "seconds": seconds,
		"p50": all[len(all)/2], "p99": all[len(all)*99/100]}
}

func credentials(name string) *tls.Config {
	files := transport.TLSInfo{TrustedCAFile: *directory + "/ca.crt",
		CertFile: *directory + "/" + name + ".crt", KeyFile: *directory + "/" + name + ".key"}
	return must(files.ClientConfig())
}

func connect(url, name string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: []string{url}, TLS: credentials(name),
		Logger: zap.NewNop()}))
}

func runWorkload(name string) figures {
	ctx, cancel := context.WithTimeout(context.Background(), *duration+30*time.Minute)
	defer cancel()
	r := run{Context: ctx, kind: kinds[*kindName]}
	if workloads[name] == nil || r.prefix == "" {
		log.Fatal("unknown workload or kind")
	}
	if *tenant != "" {
		r.prefix = *tenant + strings.TrimPrefix(r.prefix, "/registry")
	}
	for url := range strings.SplitSeq(*endpoints, ",") {
		member := connect(url, *role)
		must(member.Get(ctx, r.prefix))
		r.members = append(r.members, member)
	}
	return workloads[name](r)
}

func main() {
	flag.Parse()
	if flag.Arg(0) == "probe" {
		must(os.Stdout.Write(must(json.Marshal(probe()))))
	} else if each := followers[flag.Arg(0)]; each != nil {
		must(os.Stdout.Write(must(json.Marshal(follow(each)))))
	} else {
		must(os.Stdout.Write(must(json.Marshal(runWorkload(flag.Arg(0))))))
	}
}
