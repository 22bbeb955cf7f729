package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// The Auth phase sends one request for this many of the first phase.
const authShare = 5

// The password of root never changes, so that the run cannot lock itself out.
const rootPassword = "root password"

// invokeAuth calls the method of the Auth service that takes this request.
func invokeAuth(ctx context.Context, conn *grpc.ClientConn, request proto.Message) (proto.Message, error) {
	input := request.ProtoReflect().Descriptor()
	methods := input.ParentFile().Services().ByName("Auth").Methods()
	for i := range methods.Len() {
		method := methods.Get(i)
		if method.Input() != input {
			continue
		}
		output, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
		if err != nil {
			panic(err)
		}
		response := output.New().Interface()
		return response, conn.Invoke(ctx, "/etcdserverpb.Auth/"+string(method.Name()), request, response)
	}
	panic(fmt.Sprintf("no call for %T", request))
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) user() string { return g.pick("root", "ann", "ann", "bob", "bob", "zoë", "") }

func (g *generator) role() string { return g.pick("root", "a", "a", "b", "b", "c", "c", "") }

func (g *generator) password(user string) string {
	if user == "root" {
		return rootPassword
	}
	return g.pick("one", "one", "two")
}

// permission uses one range per key: etcd duplicates a key's second range if it is granted again.
func (g *generator) permission() *authpb.Permission {
	ranges := [][2]string{{"a", "b"}, {"b", "c"}, {"ab", "bb"}, {"c", "\x00"}, {"\x00", "a"},
		{"ba", ""}, {"aa", ""}, {"", "a"}, {"bc", "a"}}
	r := ranges[g.IntN(len(ranges))]
	return &authpb.Permission{PermType: authpb.Permission_Type(g.IntN(3)),
		Key: []byte(r[0]), RangeEnd: []byte(r[1])}
}

// managementRequest creates more often than it deletes, so that users have permissions.
func (g *generator) managementRequest() proto.Message {
	user, role, permission := g.user(), g.role(), g.permission()
	requests := []proto.Message{
		&pb.AuthEnableRequest{},
		&pb.AuthStatusRequest{},
		&pb.AuthUserAddRequest{Name: user, Password: g.password(user),
			Options: &authpb.UserAddOptions{NoPassword: user == "zoë"}},
		// etcd takes an empty name for that of a client without credentials.
		&pb.AuthUserGetRequest{Name: cmp.Or(user, "nobody")},
		&pb.AuthUserListRequest{},
		&pb.AuthUserGrantRoleRequest{User: user, Role: role},
		&pb.AuthRoleAddRequest{Name: role},
		&pb.AuthRoleGetRequest{Role: role},
		&pb.AuthRoleListRequest{},
		&pb.AuthRoleGrantPermissionRequest{Name: role, Perm: permission},
	}
	if g.oneIn(6) {
		requests = []proto.Message{
			&pb.AuthDisableRequest{},
			&pb.AuthUserDeleteRequest{Name: user},
			&pb.AuthUserChangePasswordRequest{Name: user, Password: g.password(user)},
			&pb.AuthUserRevokeRoleRequest{Name: user, Role: role},
			&pb.AuthUserRevokeRoleRequest{Name: user, Role: "root"},
			&pb.AuthRoleDeleteRequest{Role: role},
			&pb.AuthRoleGrantPermissionRequest{Name: role},
			&pb.AuthRoleRevokePermissionRequest{Role: role, Key: permission.Key, RangeEnd: permission.RangeEnd},
		}
	}
	return requests[g.IntN(len(requests))]
}

// dataRequest makes a valid request, so that only permissions can refuse it.
func (g *generator) dataRequest() proto.Message {
	key := func() []byte { return []byte(g.pick("A", "a", "aa", "ab", "b", "ba", "c")) }
	first := key()
	end := []byte(g.pick("", "", string(first)+"z", string(rune(first[0]+1)), "cc", "\x00"))
	get := &pb.RangeRequest{Key: first, RangeEnd: end, Serializable: g.oneIn(2)}
	put := &pb.PutRequest{Key: key(), PrevKv: g.oneIn(3), Lease: int64(g.IntN(2))}
	requests := []proto.Message{
		get, get, put, put,
		&pb.DeleteRangeRequest{Key: first, RangeEnd: end, PrevKv: g.oneIn(3)},
		&pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key()}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}},
			Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: get}}},
		},
		&pb.LeaseGrantRequest{ID: 1, TTL: leaseTTL},
		&pb.LeaseRevokeRequest{ID: 1},
		&pb.LeaseKeepAliveRequest{ID: 1},
		&pb.LeaseTimeToLiveRequest{ID: 1, Keys: g.oneIn(2)},
	}
	return requests[g.IntN(len(requests))]
}

// runAuth manages users and roles, and sends requests with their current or revoked tokens.
// It returns how many answers differed.
func runAuth(pair *pair, seed uint64, requests int) (differences int) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), pair: pair}
	tokens := [2]map[string]string{{}, {}}
	for n := 1; n <= requests && differences < mostDifferences; n++ {
		user, request := g.user(), g.dataRequest()
		if g.oneIn(12) {
			request = &pb.AuthenticateRequest{Name: user, Password: g.password(user)}
		} else if g.oneIn(2) {
			user, request = g.pick("root", user), g.managementRequest()
		}
		for i, side := range pair {
			side.token = tokens[i][user]
		}
		answers := ask(pair, request)
		for i, a := range answers {
			if login, ok := a.message.(*pb.AuthenticateResponse); ok && login.Token != "" {
				tokens[i][user], login.Token = login.Token, "a token"
			}
		}
		count(request, answers[0])
		if text(answers[0]) != text(answers[1]) {
			fmt.Printf("Auth request %d of seed %d, by %q, is answered differently\n%T\n%s\n%s\n",
				n, seed, user, request, prototext.Format(request),
				differingLines(text(answers[0]), text(answers[1])))
			differences++
		}
	}
	return differences
}
