package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// A kind makes the keys and protobuf values that kube-apiserver would store. Field numbers are
// those of k8s.io/api.
type kind struct {
	prefix string
	key    func(n int) string
	value  func(n int) string
}

func message(field protowire.Number, parts ...[]byte) []byte {
	tag := protowire.AppendTag(nil, field, protowire.BytesType)
	return protowire.AppendBytes(tag, bytes.Join(parts, nil))
}

func text(field protowire.Number, format string, arguments ...any) []byte {
	return message(field, fmt.Appendf(nil, format, arguments...))
}

func envelope(apiVersion, kind string, parts ...[]byte) string {
	typeMeta := message(1, text(1, "%s", apiVersion), text(2, "%s", kind))
	return "k8s\x00" + string(typeMeta) + string(message(2, parts...))
}

func metadata(name, namespace string, n int, more ...[]byte) []byte {
	return message(1, text(1, "%s", name), text(3, "%s", namespace),
		text(5, "%08x-0000-4000-8000-%012x", n, n), bytes.Join(more, nil),
		message(12, text(1, "example.com/observed"), text(2, "%016x", rand.Uint64())))
}

// The bulk of a Pod: a container's environment, and the managedFields that list it. It is random
// enough that lz4 saves under half, and differs between the Pods of one request.
var podSpecs, podFields = func() (specs, managed [128][]byte) {
	random := rand.New(rand.NewPCG(1, 1))
	for i := range specs {
		var environment []byte
		fields := `{"f:spec":{"f:containers":{"k:{\"name\":\"app\"}":{"f:env":{".":{}`
		for range 36 {
			name := fmt.Sprintf("OPTION_%08X", random.Uint32())
			value := text(2, "%016x%016x", random.Uint64(), random.Uint64())
			environment = append(environment, message(7, text(1, "%s", name), value)...)
			fields += `,"k:{\"name\":\"` + name + `\"}":{".":{},"f:name":{},"f:value":{}}`
		}
		specs[i] = message(2, text(1, "app"), text(2, "example.com/app:1.0"), environment)
		managed[i] = managedFields("kube-controller-manager", "v1", fields+"}}}}}")
	}
	return
}()

var leaseFields = managedFields("kubelet", "coordination.k8s.io/v1",
	`{"f:metadata":{"f:annotations":{".":{},"f:example.com/observed":{}},"f:ownerReferences":`+
		`{".":{},"k:{\"uid\":\"00000000-0000-4000-8000-000000000000\"}":{}}},"f:spec":`+
		`{"f:holderIdentity":{},"f:leaseDurationSeconds":{},"f:leaseTransitions":{},`+
		`"f:acquireTime":{},"f:renewTime":{}}}`)

func managedFields(manager, apiVersion, fields string) []byte {
	return message(17, text(1, "%s", manager), text(2, "Update"), text(3, "%s", apiVersion),
		text(6, "FieldsV1"), message(7, text(1, "%s", fields)))
}

var kinds = map[string]kind{
	"pods": {
		prefix: "/registry/pods/",
		key:    func(n int) string { return fmt.Sprintf("team-%d/app-%d", n/200, n) },
		value: func(n int) string {
			labels := slices.Concat(message(11, text(1, "app"), text(2, "app-%d", n/10)),
				message(11, text(1, "pod-template-hash"), text(2, "%08x", n/10)),
				message(11, text(1, "tier"), text(2, "web")))
			spec, fields := podSpecs[n%len(podSpecs)], podFields[n%len(podFields)]
			name, namespace := fmt.Sprint("app-", n), fmt.Sprint("team-", n/200)
			return envelope("v1", "Pod", metadata(name, namespace, n, labels, fields),
				message(2, spec, text(10, "node-%d", n%5000)), message(3, text(1, "Running")))
		},
	},
	"leases": {
		prefix: "/registry/leases/",
		key:    func(n int) string { return fmt.Sprint("kube-node-lease/node-", n) },
		value: func(n int) string {
			return envelope("coordination.k8s.io/v1", "Lease",
				metadata(fmt.Sprint("node-", n), "kube-node-lease", n, leaseFields),
				message(2, text(1, "node-%d", n)))
		},
	},
	"blobs": {
		prefix: "/blobs/",
		key:    func(n int) string { return fmt.Sprintf("%08d", n) },
		value: func(int) string {
			var value []byte
			for len(value) < 1080 {
				value = protowire.AppendFixed64(value, rand.Uint64())
			}
			return string(value)
		},
	},
}
