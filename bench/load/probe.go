package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// An apiServer is a kube-apiserver that accepts the token of test/tap/lib/Kubernetes.pm.
type apiServer struct {
	*http.Client
	url string
}

func (a apiServer) send(method, path, body string) (io.ReadCloser, error) {
	request := must(http.NewRequest(method, a.url+"/api/v1/namespaces/default/configmaps"+path,
		strings.NewReader(body)))
	request.Header.Set("Authorization", "Bearer admin-token")
	request.Header.Set("Content-Type", "application/apply-patch+yaml")
	response, err := a.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		defer func() { _ = response.Body.Close() }()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s: %s", response.Status, text)
	}
	return response.Body, nil
}

// write stores the present time in a ConfigMap.
func (a apiServer) write(name int) error {
	body, err := a.send(http.MethodPatch, fmt.Sprintf("/probe-%d?fieldManager=probe", name),
		fmt.Sprintf(`{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "probe-%d"},`+
			` "data": {"at": "%d"}}`, name, time.Now().UnixNano()))
	if err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, body)
	return body.Close()
}

// watch reports when each write after a moment had begun.
func (a apiServer) watch(after time.Time, arrived func(begin time.Time)) {
	lines := bufio.NewScanner(must(a.send(http.MethodGet, "?watch=1", "")))
	go func() {
		for lines.Scan() {
			var event struct {
				Object struct{ Data struct{ At string } }
			}
			must(0, json.Unmarshal(lines.Bytes(), &event))
			if at, _ := strconv.ParseInt(event.Object.Data.At, 10, 64); at > after.UnixNano() {
				arrived(time.Unix(0, at))
			}
		}
		log.Fatal("the watch has ended: ", lines.Err())
	}()
}

// probe writes ten times a second to each API server, whatever earlier writes do, until it is
// interrupted or the duration is over. It returns the latencies of writes and of their events.
func probe() figures {
	const names, slow = 50, 80 * time.Millisecond
	var mutex sync.Mutex
	var group sync.WaitGroup
	latencies := map[string][]float64{}
	note := func(what string, begin time.Time) {
		mutex.Lock()
		defer mutex.Unlock()
		latencies[what] = append(latencies[what], time.Since(begin).Seconds()*1000)
		if what == "write" && time.Since(begin) > slow {
			log.Printf("a write took %d ms", time.Since(begin).Milliseconds())
		}
	}
	counted := func(what string) int {
		mutex.Lock()
		defer mutex.Unlock()
		return len(latencies[what])
	}
	var servers []apiServer
	start := time.Now()
	for url := range strings.SplitSeq(*endpoints, ",") {
		transport := &http.Transport{TLSClientConfig: credentials(*role), ForceAttemptHTTP2: true}
		transport.TLSClientConfig.Certificates, transport.TLSClientConfig.GetClientCertificate = nil, nil
		servers = append(servers, apiServer{&http.Client{Transport: transport}, url})
		servers[len(servers)-1].watch(start, func(begin time.Time) { note("event", begin) })
	}
	for i := 0; interrupted.Err() == nil && time.Since(start) < *duration; i++ {
		group.Go(func() {
			begin, outcome := time.Now(), "write"
			if err := servers[i%len(servers)].write(i / len(servers) % names); err != nil {
				log.Print(err)
				outcome = "failure"
			}
			note(outcome, begin)
		})
		time.Sleep(100 * time.Millisecond / time.Duration(len(servers)))
	}
	group.Wait()
	for end := time.Now(); counted("event") < counted("write") && time.Since(end) < time.Minute; {
		time.Sleep(10 * time.Millisecond)
	}
	result := figures{"failures": float64(counted("failure") + max(counted("write")-counted("event"), 0))}
	mutex.Lock()
	defer mutex.Unlock()
	for _, what := range []string{"write", "event"} {
		all := slices.Sorted(slices.Values(latencies[what]))
		if len(all) == 0 {
			log.Fatal("there was no ", what)
		}
		result["operations"] = float64(len(all))
		result[what+"_p99"], result[what+"_max"] = all[len(all)*99/100], all[len(all)-1]
	}
	return result
}
