// Some of Choria's commands, for the tests in tests/real/choria.rs and tests/choria/walk:
//
//	choria CONFIG ping
//	choria CONFIG req [--federations NAMES] [--repeat] AGENT ACTION [INPUT=VALUE...]
//	choria CONFIG broker run
//	choria CONFIG tool event
//	choria CONFIG scout watch
//	choria CONFIG server run
//	choria CONFIG federation run
//	choria CONFIG kv changed
//	choria req|discover OPTIONS
//
// They call the same functions as the commands of the whole program, which needs more modules.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/choria-io/go-choria/aagent/watchers/execwatcher"
	"github.com/choria-io/go-choria/aagent/watchers/timerwatcher"
	"github.com/choria-io/go-choria/broker/network"
	"github.com/choria-io/go-choria/choria"
	"github.com/choria-io/go-choria/config"
	"github.com/choria-io/go-choria/lifecycle"
	"github.com/choria-io/go-choria/plugin"
	"github.com/choria-io/go-choria/providers/agent/mcorpc/golang/discovery"
	"github.com/choria-io/go-choria/providers/discovery/broadcast"
	scout "github.com/choria-io/go-choria/scout/cmd"
	"github.com/choria-io/go-choria/server"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "choria:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && (args[0] == "req" || args[0] == "discover") {
		return runCommandLine(ctx, args)
	}
	if len(args) < 2 {
		return errors.New("expected the path of a configuration and a command, such as: client.conf tool event")
	}
	command := strings.Join(args[1:], " ")
	cfg, err := config.NewSystemConfig(args[0], strings.HasSuffix(command, " run"))
	if err != nil {
		return err
	}
	cfg.ApplyBuildSettings(choria.BuildInfo())
	if args[1] == "req" {
		return request(ctx, cfg, args[2:])
	}
	fw, err := choria.NewWithConfig(cfg)
	if err != nil {
		return err
	}
	switch command {
	case "ping":
		return ping(ctx, fw)
	case "broker run":
		return broker(ctx, fw)
	case "tool event":
		return lifecycle.View(ctx, &lifecycle.ViewOptions{Choria: fw})
	case "scout watch":
		return watch(ctx, fw)
	case "server run":
		return serve(ctx, fw)
	case "federation run":
		return federate(ctx, fw)
	case "kv changed":
		return changed(ctx, fw, args[0]+".revision")
	default:
		return fmt.Errorf("unknown command %q", command)
	}
}

// Prints the name of each node that answers a discovery ping.
func ping(ctx context.Context, fw *choria.Framework) error {
	timeout := time.Duration(fw.Config.DiscoveryTimeout) * time.Second
	nodes, err := broadcast.New(fw).Discover(ctx, broadcast.Timeout(timeout))
	for _, node := range nodes {
		fmt.Println(node)
	}
	return err
}

// Runs Choria's network broker, with its monitoring port, until the process is told to stop.
func broker(ctx context.Context, fw *choria.Framework) error {
	instance, err := network.NewServer(fw, choria.BuildInfo(), false)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	wg.Add(1)
	go instance.Start(ctx, &wg)
	wg.Wait()
	return nil
}

func watch(ctx context.Context, fw *choria.Framework) error {
	conn, err := fw.NewConnector(ctx, fw.MiddlewareServers, fw.Certname(), fw.Logger("scout"))
	if err != nil {
		return err
	}
	view, err := scout.NewWatchCommand("", "", nil, false, false, 0, conn, fw.Logger("scout"))
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	wg.Add(1)
	return view.Run(ctx, &wg)
}

// Fails unless the key "version" of the bucket CONFIG has another revision than at the last call.
// This stands in for Choria's kv watcher with on_matching_update, which needs more modules.
func changed(ctx context.Context, fw *choria.Framework, file string) error {
	// A test that kills the node leaves this command behind, and Choria would try to connect for ever.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	bucket, err := fw.KV(ctx, nil, "CONFIG", false)
	if err != nil {
		return err
	}
	entry, err := bucket.Get("version")
	if err != nil {
		return err
	}
	revision := fmt.Sprint(entry.Revision())
	if last, _ := os.ReadFile(file); string(last) == revision {
		return errors.New("unchanged")
	}
	return os.WriteFile(file, []byte(revision), 0o600)
}

// Runs a node until the process is told to stop. Its autonomous agents can use timers and commands.
func serve(ctx context.Context, fw *choria.Framework) error {
	if err := plugin.Register("timer_watcher", timerwatcher.ChoriaPlugin()); err != nil {
		return err
	}
	if err := plugin.Register("exec_watcher", execwatcher.ChoriaPlugin()); err != nil {
		return err
	}
	instance, err := server.NewInstance(fw)
	if err != nil {
		return err
	}
	// One for the server, and one because startHTTPListeners in aagent/aagent.go calls Done without
	// Add. Otherwise, the process could end before the server has published its stop.
	var wg sync.WaitGroup
	wg.Add(2)
	if err := instance.Run(ctx, &wg); err != nil {
		return err
	}
	// The tests' pings select nodes that have the agent rpcutil, which needs more modules. So the
	// discovery agent also has that name.
	for _, name := range []string{"discovery", "rpcutil"} {
		agent, err := discovery.New(instance.AgentManager())
		if err != nil {
			return err
		}
		if err := instance.AgentManager().RegisterAgent(ctx, name, agent, instance.Connector()); err != nil {
			return err
		}
	}
	if err := registerStandIns(ctx, fw, instance); err != nil {
		return err
	}
	wg.Wait()
	return nil
}
