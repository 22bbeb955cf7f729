package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const timeout = 30 * time.Second

type answer struct {
	message proto.Message
	err     error
}

// A side is one of the servers. revisions has those that something changed at; a
// revision that counts by one is an index into it, and one more.
type side struct {
	conn      *grpc.ClientConn
	revisions []int64
	inherited int    // how many of those it had at the start
	token     string // sent with each request, unless empty
}

// A pair is the etcd, and the store.
type pair [2]*side

func connect(addresses ...string) (*pair, error) {
	var p pair
	for i, address := range addresses {
		conn, err := grpc.NewClient(address,
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
		if err != nil {
			return nil, err
		}
		p[i] = &side{conn: conn}
		a := p[i].ask(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
		if a.err != nil {
			return nil, fmt.Errorf("%s: %w", address, a.err)
		}
		revisions := []int64{headerOf(a.message).Revision}
		for _, kv := range a.message.(*pb.RangeResponse).Kvs {
			revisions = append(revisions, kv.CreateRevision, kv.ModRevision)
		}
		slices.Sort(revisions)
		p[i].revisions = slices.Compact(revisions)
		p[i].inherited = len(p[i].revisions)
	}
	if !slices.Equal(p[0].revisions[:p[0].inherited-1], p[1].revisions[:p[1].inherited-1]) {
		return nil, fmt.Errorf("the keys of %v have different revisions", addresses)
	}
	return &p, nil
}

func headerOf(message proto.Message) *pb.ResponseHeader {
	return message.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
}

// ask sends a copy of the request that has the server's own revisions.
func (s *side) ask(request proto.Message) (a answer) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if s.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", s.token)
	}
	request = proto.Clone(request)
	s.useOwnRevisions(request)
	kv, lease := pb.NewKVClient(s.conn), pb.NewLeaseClient(s.conn)
	switch r := request.(type) {
	case *pb.RangeRequest:
		a.message, a.err = kv.Range(ctx, r)
	case *pb.PutRequest:
		a.message, a.err = kv.Put(ctx, r)
	case *pb.DeleteRangeRequest:
		a.message, a.err = kv.DeleteRange(ctx, r)
	case *pb.TxnRequest:
		a.message, a.err = kv.Txn(ctx, r)
	case *pb.CompactionRequest:
		a.message, a.err = kv.Compact(ctx, r)
	case *pb.LeaseGrantRequest:
		a.message, a.err = grant(ctx, lease, r)
	case *pb.LeaseRevokeRequest:
		a.message, a.err = lease.LeaseRevoke(ctx, r)
	case *pb.LeaseTimeToLiveRequest:
		a.message, a.err = lease.LeaseTimeToLive(ctx, r)
	case *pb.LeaseLeasesRequest:
		a.message, a.err = lease.LeaseLeases(ctx, r)
	case *pb.LeaseKeepAliveRequest:
		a.message, a.err = keepAlive(ctx, lease, r)
	default:
		a.message, a.err = invokeAuth(ctx, s.conn, r)
	}
	return a
}

// grant ends a lease at once if the server chose its id, and shows just that it has one.
func grant(ctx context.Context, lease pb.LeaseClient, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	response, err := lease.LeaseGrant(ctx, r)
	if err == nil && r.ID == 0 && response.ID > 0 {
		_, err = lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: response.ID})
		response.ID = 1
	}
	return response, err
}

// awaitEnd waits until a lease has ended by itself.
func (s *side) awaitEnd(id int64) error {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		a := s.ask(&pb.LeaseTimeToLiveRequest{ID: id})
		if a.err != nil || a.message.(*pb.LeaseTimeToLiveResponse).TTL < 0 {
			return a.err
		}
	}
	return fmt.Errorf("a lease of %d s has not ended after %v", shortTTL, timeout)
}

func keepAlive(ctx context.Context, lease pb.LeaseClient, r *pb.LeaseKeepAliveRequest) (*pb.LeaseKeepAliveResponse, error) {
	stream, err := lease.LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	if err := stream.Send(r); err != nil {
		return nil, err
	}
	return stream.Recv()
}

// noteRevision adds a revision to those of both servers if one of them shows a new
// one. The other one shows it, too, or its answer will be found to differ.
func (p *pair) noteRevision(answers [2]answer) {
	isNew := false
	for i, s := range p {
		if answers[i].err == nil && headerOf(answers[i].message).Revision > s.newest() {
			isNew = true
		}
	}
	if !isNew {
		return
	}
	for i, s := range p {
		revision := s.newest()
		if answers[i].err == nil {
			revision = headerOf(answers[i].message).Revision
		}
		s.revisions = append(s.revisions, revision)
	}
}

func (s *side) newest() int64 {
	if len(s.revisions) == 0 {
		return 0
	}
	return s.revisions[len(s.revisions)-1]
}

// own returns the server's number for a revision; those to come are far away.
func (s *side) own(revision int64) int64 {
	n := int64(len(s.revisions))
	switch {
	case revision <= 0:
		return revision
	case revision > n:
		return s.newest() + 1000000*(revision-n)
	}
	return s.revisions[revision-1]
}

// byOne is the opposite. One that no change made becomes negative.
func (s *side) byOne(revision int64) int64 {
	if revision == 0 {
		return 0
	}
	i, found := slices.BinarySearch(s.revisions, revision)
	if !found {
		return -revision
	}
	return int64(i) + 1
}

func isRevision(field protoreflect.FieldDescriptor) bool {
	return field.Kind() == protoreflect.Int64Kind &&
		strings.HasSuffix(string(field.Name()), "revision")
}

// replaceRevisions goes through a message and all that are in it.
func replaceRevisions(message protoreflect.Message, replace func(int64) int64) {
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case isRevision(field):
			message.Set(field, protoreflect.ValueOfInt64(replace(value.Int())))
		case field.Message() != nil && field.IsList():
			for i := 0; i < value.List().Len(); i++ {
				replaceRevisions(value.List().Get(i).Message(), replace)
			}
		case field.Message() != nil:
			replaceRevisions(value.Message(), replace)
		}
		return true
	})
}

func (s *side) useOwnRevisions(request proto.Message) {
	replaceRevisions(request.ProtoReflect(), s.own)
}

func (s *side) countByOne(message proto.Message) {
	if message != nil && message.ProtoReflect().IsValid() {
		replaceRevisions(message.ProtoReflect(), s.byOne)
	}
}

// normalize takes out of an answer what may differ: who gave it, how long a lease
// has been there, and the order of keys that are sorted by what they have in common.
func normalize(request, response proto.Message) {
	if response == nil || !response.ProtoReflect().IsValid() {
		return
	}
	if header := headerOf(response); header != nil {
		header.ClusterId, header.MemberId, header.RaftTerm = 0, 0, 0
	}
	switch r := response.(type) {
	case *pb.RangeResponse:
		normalizeRange(request.(*pb.RangeRequest), r)
	case *pb.TxnResponse:
		normalizeTxn(request.(*pb.TxnRequest), r)
	case *pb.LeaseTimeToLiveResponse:
		if r.TTL > 0 && r.TTL <= r.GrantedTTL && r.TTL > r.GrantedTTL-leaseTTL/2 {
			r.TTL = r.GrantedTTL
		}
		slices.SortFunc(r.Keys, bytes.Compare)
	case *pb.LeaseLeasesResponse:
		sort.Slice(r.Leases, func(i, j int) bool { return r.Leases[i].ID < r.Leases[j].ID })
	}
}

func normalizeTxn(request *pb.TxnRequest, response *pb.TxnResponse) {
	ops := request.Failure
	if response.Succeeded {
		ops = request.Success
	}
	for i, op := range ops {
		if i >= len(response.Responses) {
			return
		}
		if r := response.Responses[i].GetResponseRange(); r != nil && op.GetRequestRange() != nil {
			normalizeRange(op.GetRequestRange(), r)
		}
		if r := response.Responses[i].GetResponseTxn(); r != nil && op.GetRequestTxn() != nil {
			normalizeTxn(op.GetRequestTxn(), r)
		}
	}
}

// normalizeRange puts keys with the same version, for example, into one order. Which of
// them a limit cuts off is left to the server, so their names are left out.
func normalizeRange(request *pb.RangeRequest, response *pb.RangeResponse) {
	if request.KeysOnly { // etcd 3.7 omits the lease, unlike the release that the endpoint reports
		for _, kv := range response.Kvs {
			kv.Lease = 0
		}
	}
	sortedBy := func(i int) string {
		kv := response.Kvs[i]
		switch request.SortTarget { // a value that is not shown is empty here
		case pb.RangeRequest_VERSION:
			return fmt.Sprint(kv.Version)
		case pb.RangeRequest_CREATE:
			return fmt.Sprint(kv.CreateRevision)
		case pb.RangeRequest_MOD:
			return fmt.Sprint(kv.ModRevision)
		case pb.RangeRequest_VALUE:
			return string(kv.Value)
		}
		return string(kv.Key)
	}
	if request.SortTarget == pb.RangeRequest_KEY {
		return
	}
	for start, end := 0, 0; start < len(response.Kvs); start = end {
		for end = start; end < len(response.Kvs) && sortedBy(end) == sortedBy(start); {
			end++
		}
		same := response.Kvs[start:end]
		sort.Slice(same, func(i, j int) bool { return string(same[i].Key) < string(same[j].Key) })
		if end == len(response.Kvs) && response.More {
			for i := range same {
				same[i] = &mvccpb.KeyValue{}
			}
		}
	}
}

// compareEvents compares all events since the oldest revision that is kept.
func compareEvents(p *pair) string {
	var texts [2][]string
	for i, s := range p {
		var err error
		if texts[i], err = s.events(); err != nil {
			return fmt.Sprintf("a watch ended: %v", err)
		}
	}
	for i := range max(len(texts[0]), len(texts[1])) {
		if i >= len(texts[0]) || i >= len(texts[1]) || texts[0][i] != texts[1][i] {
			return fmt.Sprintf("event %d differs\netcd:\n%s\nstore:\n%s", i,
				strings.Join(texts[0][i:min(i+1, len(texts[0]))], ""),
				strings.Join(texts[1][i:min(i+1, len(texts[1]))], ""))
		}
	}
	counts["Event"] += len(texts[0])
	return ""
}

// isSuperseded tells whether the transaction of an event wrote the same key again. A compaction
// at that revision makes etcd drop the event, whereas the store keeps the revision whole.
func isSuperseded(event *mvccpb.Event, later []*mvccpb.Event) bool {
	return slices.ContainsFunc(later, func(other *mvccpb.Event) bool {
		return other.Kv.ModRevision == event.Kv.ModRevision && bytes.Equal(other.Kv.Key, event.Kv.Key)
	})
}

func (s *side) events() (texts []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	start := int64(s.inherited + 1)
	for {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0},
				StartRevision: s.own(start), PrevKv: true}}})
		if err != nil {
			return nil, err
		}
		for {
			response, err := stream.Recv()
			if err != nil {
				return nil, err
			}
			if response.CompactRevision != 0 {
				start = max(start+1, s.byOne(response.CompactRevision))
				break
			}
			if response.Canceled {
				return nil, fmt.Errorf("it was canceled: %s", response.CancelReason)
			}
			last := int64(0)
			for i, event := range response.Events {
				last = event.Kv.ModRevision
				if s.byOne(last) == start && isSuperseded(event, response.Events[i+1:]) {
					continue
				}
				s.countByOne(event)
				texts = append(texts, prototext.Format(event))
			}
			if last == s.newest() {
				return texts, nil
			}
		}
	}
}

func printCounts() {
	names := make([]string, 0, len(counts))
	for name := range counts {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		fmt.Printf("%8d %s\n", counts[name], name)
	}
}
