// Compare sends the same random requests to an etcd and to the store's endpoint,
// and ends with an error at the first answer that differs.
//
// Revisions of the store have gaps. So requests are made with revisions that count
// by one, which are those of the pair of answers that first showed them, and each
// server is sent its own number; what it answers is counted by one again.
//
//	compare --etcd HOST:PORT --store HOST:PORT [--seed N] [--requests N]
//	compare --etcd HOST:PORT --fill [--seed N] [--requests N]
//
// Both must be empty, or have the same keys and no history. Nothing else may write to
// them. With --fill, the requests go to the etcd alone, to give a migration something to move.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

// Events are compared, and the history is compacted, after so many requests.
const requestsPerRound = 5000

const mostDifferences = 5

var counts = map[string]int{}

// ask sends a request to both servers, and returns the answers, counted by one.
func ask(pair *pair, request proto.Message) (answers [2]answer) {
	done := make(chan struct{})
	go func() {
		answers[0] = pair[0].ask(request)
		close(done)
	}()
	answers[1] = pair[1].ask(request)
	<-done
	pair.noteRevision(answers)
	for i, side := range pair {
		side.countByOne(answers[i].message)
		normalize(request, answers[i].message)
	}
	return answers
}

func text(a answer) string {
	if a.err != nil {
		s := status.Convert(a.err)
		return fmt.Sprintf("%v: %s", s.Code(), s.Message())
	}
	return prototext.Format(a.message)
}

// differingLines returns what two texts do not have in common, with a line around it.
func differingLines(a, b string) string {
	first, second := strings.Split(a, "\n"), strings.Split(b, "\n")
	start, end := 0, 0
	for start < min(len(first), len(second)) && first[start] == second[start] {
		start++
	}
	for end < min(len(first), len(second))-start && first[len(first)-1-end] == second[len(second)-1-end] {
		end++
	}
	part := func(lines []string) string {
		lines = lines[max(0, start-1):min(len(lines), len(lines)-end+1)]
		return strings.Join(lines[:min(len(lines), 60)], "\n")
	}
	return fmt.Sprintf("etcd:\n%s\nstore:\n%s", part(first), part(second))
}

func count(request proto.Message, a answer) {
	name := string(request.ProtoReflect().Descriptor().Name())
	if a.err != nil {
		name += ": " + status.Convert(a.err).Message()
	}
	counts[name]++
}

// run returns how many answers differed. After the first one, others may follow from it.
func run(pair *pair, seed uint64, requests int) (differences int) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), pair: pair}
	try := func(n int, request proto.Message) {
		answers := ask(pair, request)
		count(request, answers[0])
		if text(answers[0]) != text(answers[1]) {
			fmt.Printf("request %d of seed %d is answered differently\n%s\n%s\n%s\n",
				n, seed, request.ProtoReflect().Descriptor().Name(), prototext.Format(request),
				differingLines(text(answers[0]), text(answers[1])))
			differences++
		}
		g.learn(request, answers[0])
	}
	for n := 1; n <= requests && differences < mostDifferences; n++ {
		try(n, g.request())
		if n%requestsPerRound != 0 && n != requests {
			continue
		}
		before, after := g.shortLife()
		for _, request := range before {
			try(n, request)
		}
		for _, side := range pair {
			if err := side.awaitEnd(shortLeaseID); err != nil {
				fmt.Println(err)
				differences++
			}
		}
		try(n, after)
		if difference := compareEvents(pair); difference != "" {
			fmt.Printf("after request %d of seed %d: %s\n", n, seed, difference)
			differences++
		}
	}
	return differences
}

// fill sends requests to the first server of a pair, and then leaves it some keys.
func fill(pair *pair, seed uint64, requests int) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), pair: pair}
	for n := range requests + 200 {
		request := g.request()
		if n >= requests {
			request = g.putRequest()
		}
		a := pair[0].ask(request)
		pair.noteRevision([2]answer{a, a})
		pair[0].countByOne(a.message)
		g.learn(request, a)
	}
}

func main() {
	etcd := flag.String("etcd", "", "HOST:PORT of an etcd")
	store := flag.String("store", "", "HOST:PORT of the store's endpoint")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "replays a run")
	requests := flag.Int("requests", 100000, "how many to send")
	fills := flag.Bool("fill", false, "only send them to the etcd")
	flag.Parse()
	if *fills {
		store = etcd
	}
	fmt.Printf("seed %d\n", *seed)
	pair, err := connect(*etcd, *store)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if *fills {
		fill(pair, *seed, *requests)
		return
	}
	started := time.Now()
	differences := run(pair, *seed, *requests)
	if differences == 0 {
		differences = runAuth(pair, *seed, *requests/authShare)
	}
	printCounts()
	if differences > 0 {
		os.Exit(1)
	}
	fmt.Printf("%d requests were answered equally, in %d s\n", *requests+*requests/authShare,
		int(time.Since(started).Seconds()))
}
