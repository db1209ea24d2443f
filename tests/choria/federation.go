package main

import (
	"context"
	"sync"

	"github.com/choria-io/go-choria/broker/federation"
	"github.com/choria-io/go-choria/choria"
)

// Runs Choria's Federation Broker until the process is told to stop.
func federate(ctx context.Context, fw *choria.Framework) error {
	instance, err := federation.NewFederationBroker(fw.Config.Choria.FederationCluster, fw)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	wg.Add(1)
	instance.Start(ctx, &wg)
	return nil
}
