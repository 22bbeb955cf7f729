package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// A follower calls ready, and then counts the changes of the ConfigMaps until its context ends.
type follower func(ctx context.Context, session *pgx.Conn, ready func(), events *atomic.Int64) error

var followers = map[string]follower{"sql-listen": listen, "sql-watch": watch}

func listen(ctx context.Context, session *pgx.Conn, ready func(), events *atomic.Int64) error {
	var channel string
	err := session.QueryRow(ctx, "SELECT store.channel(NULL, 'ConfigMap', 'bench')").Scan(&channel)
	must(session.Exec(ctx, "LISTEN "+pgx.Identifier{must(channel, err)}.Sanitize()))
	ready()
	for {
		if _, err := session.WaitForNotification(ctx); err != nil {
			return err
		}
		events.Add(1)
	}
}

func watch(ctx context.Context, session *pgx.Conn, ready func(), events *atomic.Int64) error {
	const query = `SELECT resource_version, object
		FROM store.watch($1, 'ConfigMap', 'bench', timeout => '10 s')`
	var since int64
	if err := session.QueryRow(ctx, "SELECT store.barrier()").Scan(&since); err != nil {
		return err
	}
	ready()
	for {
		rows, _ := session.Query(ctx, query, since)
		for rows.Next() {
			if rows.RawValues()[1] != nil {
				events.Add(1)
			} else if err := rows.Scan(&since, nil); err != nil {
				return err
			}
		}
		if rows.Err() != nil {
			return rows.Err()
		}
	}
}

// follow runs one follower for each client on the connection string in -endpoints. It prints a
// line when all are ready, and ends at SIGINT, as soon as no more events come.
func follow(each follower) figures {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	var events atomic.Int64
	var starting sync.WaitGroup
	starting.Add(*clients)
	for range *clients {
		session := must(pgx.Connect(ctx, *endpoints))
		go func() {
			if err := each(ctx, session, starting.Done, &events); ctx.Err() == nil {
				log.Fatal(err)
			}
		}()
	}
	starting.Wait()
	fmt.Println("ready")
	<-interrupted.Done()
	ended := events.Load()
	for seen := int64(-1); seen != events.Load(); time.Sleep(500 * time.Millisecond) {
		seen = events.Load()
	}
	return figures{"events": float64(events.Load()), "late": float64(events.Load() - ended)}
}
