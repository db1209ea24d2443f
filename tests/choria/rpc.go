// Requests from Choria's RPC client, and agents that answer them behind Choria's policy check.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/choria-io/go-choria/choria"
	"github.com/choria-io/go-choria/config"
	"github.com/choria-io/go-choria/inter"
	"github.com/choria-io/go-choria/protocol"
	"github.com/choria-io/go-choria/providers/agent/mcorpc"
	"github.com/choria-io/go-choria/providers/agent/mcorpc/client"
	ddl "github.com/choria-io/go-choria/providers/agent/mcorpc/ddl/agent"
	"github.com/choria-io/go-choria/server"
	"github.com/choria-io/go-choria/server/agents"
)

// The actions of the agents that stand in for Choria's, which need Ruby.
var standIns = map[string][]string{"package": {"status"}, "puppet": {"disable", "enable"}}

// The time that a slow node takes. It is longer than a discovery, and shorter than an agent's timeout.
const slowness = 6 * time.Second

func metadata(agent string) *agents.Metadata {
	return &agents.Metadata{Name: agent, Version: "1.0.0", Timeout: 20}
}

// Adds the agents to a node. Each action answers with the caller that the node has seen, and
// prints the time and its input "message", if there is one. A message that ends with "slow-NAME"
// or "fail-NAME" delays or fails the action on the node with that short name.
func registerStandIns(ctx context.Context, fw *choria.Framework, node *server.Instance) error {
	answer := func(_ context.Context, request *mcorpc.Request, reply *mcorpc.Reply, _ *mcorpc.Agent, _ inter.ConnectorInfo) {
		var inputs struct{ Message string }
		if json.Unmarshal(request.Data, &inputs) == nil && inputs.Message != "" {
			fmt.Println(time.Now().UnixMicro(), "acted on", inputs.Message)
		}
		name, _, _ := strings.Cut(fw.Config.Identity, ".")
		if strings.HasSuffix(inputs.Message, "slow-"+name) {
			time.Sleep(slowness)
		}
		if strings.HasSuffix(inputs.Message, "fail-"+name) {
			reply.Statuscode, reply.Statusmsg = mcorpc.Aborted, "already disabled"
		}
		reply.Data = map[string]string{"caller": request.CallerID}
	}
	for name, actions := range standIns {
		agent := mcorpc.New(name, metadata(name), fw, fw.Logger(name))
		for _, action := range actions {
			agent.MustRegisterAction(action, answer)
		}
		if err := node.AgentManager().RegisterAgent(ctx, name, agent, node.Connector()); err != nil {
			return err
		}
	}
	return nil
}

// Discovers nodes, calls an action, and prints a line for each answer. With --repeat, it calls the
// same nodes until the process is told to stop. Fails if a discovered node does not answer.
func request(ctx context.Context, cfg *config.Config, args []string) error {
	flags := flag.NewFlagSet("req", flag.ContinueOnError)
	federations := flags.String("federations", "", "the federations to ask, with commas between them")
	repeat := flags.Bool("repeat", false, "repeat the request until SIGTERM")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() < 2 {
		return errors.New("expected an agent and an action")
	}
	if *federations != "" {
		cfg.Choria.FederationCollectives = strings.Split(*federations, ",")
	}
	inputs := map[string]string{}
	for _, input := range flags.Args()[2:] {
		name, value, _ := strings.Cut(input, "=")
		inputs[name] = value
	}
	fw, err := choria.NewWithConfig(cfg)
	if err != nil {
		return err
	}
	rpc, err := client.New(fw, flags.Arg(0), client.DDL(&ddl.DDL{Metadata: metadata(flags.Arg(0))}))
	if err != nil {
		return err
	}
	var nodes []string
	for {
		nodes, err = call(rpc, flags.Arg(1), inputs, nodes)
		if err != nil || !*repeat || ctx.Err() != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Sends one request to these nodes, or to those that it discovers, and returns them.
func call(rpc *client.RPC, action string, inputs map[string]string, nodes []string) ([]string, error) {
	show := func(reply protocol.Reply, result *client.RPCReply) {
		data, _ := json.Marshal(result.Data)
		fmt.Printf("%s %s %s\n", reply.SenderID(), result.Statusmsg, data)
	}
	// A signal does not end this context, because the answers would then count as lost.
	ctx, closeConnections := context.WithCancel(context.Background())
	defer closeConnections()
	result, err := rpc.Do(ctx, action, inputs, client.Targets(nodes), client.Workers(1), client.ReplyHandler(show))
	if err != nil {
		return nil, err
	}
	if missing := result.Stats().NoResponseFrom(); len(missing) > 0 {
		return nil, fmt.Errorf("no answer from %s", strings.Join(missing, ", "))
	}
	return *result.Stats().DiscoveredNodes(), nil
}
