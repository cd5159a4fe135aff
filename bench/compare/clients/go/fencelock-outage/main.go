// fencelock-outage ADDRESSES CLIENTS
package main

import (
	"context"

	"compare/load"
	"compare/outage"
	fencelock "github.com/fencelock/fencelock/clients/go"
)

func main() {
	outage.Play(func(addresses string) outage.Client {
		client, err := fencelock.NewClient(fencelock.Options{Endpoints: addresses, TTL: outage.TTL, Timeout: outage.Timeout})
		load.Check(err)
		return func(name string) (outage.Lock, error) {
			lock, err := client.Acquire(context.Background(), name, fencelock.Wait(0))
			if err != nil {
				return outage.Lock{}, err
			}
			return outage.Lock{Lost: lock.Lost(), Release: func() { _ = lock.Release() }}, nil
		}
	})
}
