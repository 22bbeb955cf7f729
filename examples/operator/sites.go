// An operator with pgx: each Site gets a ConfigMap with its page.
//
//	go run . postgres://{a,b,c}/postgres'?connect_timeout=3'
//
// Start several copies: one leads, and another one goes on if it dies.  All that a copy
// writes is written only as long as it leads.  The store deletes the ConfigMap after its Site.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

const finalizer = "example.com/site"

type object = map[string]any

type site struct {
	APIVersion, Kind string
	Metadata         struct {
		Name, Namespace, UID, ResourceVersion string
		Generation                            int64
		DeletionTimestamp                     *string
		Finalizers                            []string
	}
	Spec   struct{ Title string }
	Status struct{ ObservedGeneration int64 }
}

type event struct {
	Type    string
	Version int64
	Object  *site
}

// changes returns what is to be written for a Site: nothing if it is as it should be.
func changes(s *site, key object) []object {
	meta := s.Metadata
	others := slices.DeleteFunc(slices.Clone(meta.Finalizers),
		func(f string) bool { return f == finalizer })
	if meta.DeletionTimestamp != nil {
		if len(others) == len(meta.Finalizers) {
			return nil
		}
		// what there is outside of the store would be removed here
		fmt.Println("released", meta.Name)
		return []object{{"patch": object{"key": key,
			"patch": object{"metadata": object{"finalizers": others}}}}}
	}
	if s.Status.ObservedGeneration == meta.Generation {
		return nil
	}
	fmt.Println("ready", meta.Name)
	owner := object{"apiVersion": s.APIVersion, "kind": s.Kind, "name": meta.Name,
		"uid": meta.UID, "controller": true, "blockOwnerDeletion": true}
	page := object{"apiVersion": "v1", "kind": "ConfigMap",
		"metadata": object{"name": meta.Name, "namespace": meta.Namespace,
			"ownerReferences": []object{owner}},
		"data": object{"index.html": "<h1>" + s.Spec.Title + "</h1>"}}
	status := object{"observedGeneration": meta.Generation, "phase": "Ready"}
	return []object{{"put": page},
		{"patch": object{"key": key, "patch": object{
			"metadata": object{"finalizers": append(others, finalizer)}}}},
		{"patch": object{"key": key, "subresource": "status",
			"patch": object{"status": status}}}}
}

// reconcile writes it, if this copy still leads and the Site is as it was read; false if not.
func reconcile(ctx context.Context, db *pgx.Conn, fence []object, s *site) (bool, error) {
	key := object{"apiVersion": s.APIVersion, "kind": s.Kind,
		"namespace": s.Metadata.Namespace, "name": s.Metadata.Name}
	todo := changes(s, key)
	if len(todo) == 0 {
		return true, nil
	}
	compares := append(slices.Clone(fence),
		object{"key": key, "resourceVersion": s.Metadata.ResourceVersion})
	var succeeded bool
	err := db.QueryRow(ctx, "SELECT succeeded FROM store.txn($1, $2)", compares, todo).
		Scan(&succeeded)
	return succeeded, err
}

// lead goes on from one answer to the next: first all Sites, then what changes.
func lead(ctx context.Context, dsn, me string) error {
	db, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer db.Close(context.Background())
	for since := int64(0); ; {
		var leads bool
		var fence []object
		if err := db.QueryRow(ctx, "SELECT leads, fence FROM store.lead('sites', $1, '3 s')",
			me).Scan(&leads, &fence); err != nil {
			return err
		}
		if !leads {
			continue
		}
		rows, _ := db.Query(ctx, `SELECT type, resource_version, object FROM store.watch($1,
			'Site', api_version => 'example.com/v1', timeout => '1 s')`, since)
		events, err := pgx.CollectRows(rows, pgx.RowToStructByPos[event])
		if err != nil {
			return err
		}
		for _, e := range events {
			if e.Type == "BOOKMARK" {
				since = e.Version
			} else if e.Type != "DELETED" {
				if done, err := reconcile(ctx, db, fence, e.Object); err != nil {
					return err
				} else if !done {
					since = 0
					break
				}
			}
		}
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	host, _ := os.Hostname()
	me := fmt.Sprintf("%s-%d", host, os.Getpid())
	// The driver alone would return to the first host that answers, even if it has no quorum.
	members, dsn := os.Args[1:], ""
	for turn := 0; ctx.Err() == nil; turn++ {
		// whatever fails: ask another node, and begin with the list
		dsn = members[turn%len(members)]
		fmt.Fprintln(os.Stderr, lead(ctx, dsn, me))
		time.Sleep(500 * time.Millisecond)
	}
	if db, err := pgx.Connect(context.Background(), dsn); err == nil {
		db.Exec(context.Background(), "SELECT store.resign('sites', $1)", me)
	}
}
