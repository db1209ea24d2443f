// Commands with Choria's own syntax, for the link named choria. Its library parses the line, defines
// the options that select nodes, discovers, limits, sends and renders.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/choria-io/fisk"
	"github.com/choria-io/go-choria/choria"
	"github.com/choria-io/go-choria/client/discovery"
	"github.com/choria-io/go-choria/config"
	"github.com/choria-io/go-choria/protocol"
	"github.com/choria-io/go-choria/providers/agent/mcorpc/client"
	ddl "github.com/choria-io/go-choria/providers/agent/mcorpc/ddl/agent"
	"github.com/choria-io/go-choria/providers/agent/mcorpc/replyfmt"
)

type commandLine struct {
	nodes       *discovery.StandardOptions
	config      string
	federations string
	agent       string
	action      string
	inputs      map[string]string
	limit       string
	limitSeed   int64
	batch       int
	batchSleep  int
	workers     int
	senders     bool
	json        bool
}

func (line *commandLine) parse(args []string) (string, error) {
	app := fisk.New("choria", "")
	req := app.Command("req", "")
	req.Arg("agent", "").Required().StringVar(&line.agent)
	req.Arg("action", "").Required().StringVar(&line.action)
	req.Arg("inputs", "").StringMapVar(&line.inputs)
	req.Flag("limit", "").StringVar(&line.limit)
	req.Flag("limit-seed", "").Int64Var(&line.limitSeed)
	req.Flag("batch", "").IntVar(&line.batch)
	req.Flag("batch-sleep", "").Default("1").IntVar(&line.batchSleep)
	req.Flag("workers", "").Default("3").IntVar(&line.workers)
	req.Flag("senders", "").UnNegatableBoolVar(&line.senders)
	// These change only what the whole program prints.
	req.Flag("display", "").Enum("ok", "failed", "all", "none")
	req.Flag("np", "").UnNegatableBool()
	req.Flag("sort", "").UnNegatableBool()
	req.Flag("verbose", "").Short('v').UnNegatableBool()
	discover := app.Command("discover", "")
	discover.Flag("silent", "").Bool()
	for _, command := range []*fisk.CmdClause{req, discover} {
		command.Flag("config", "").Default(choria.UserConfig()).StringVar(&line.config)
		command.Flag("federations", "").StringVar(&line.federations)
		command.Flag("json", "").Short('j').BoolVar(&line.json)
		line.nodes.AddFilterFlags(command)
		line.nodes.AddSelectionFlags(command)
		line.nodes.AddFlatFileFlags(command)
	}
	return app.Parse(args)
}

// Runs req or discover.
func runCommandLine(ctx context.Context, args []string) error {
	line := commandLine{nodes: discovery.NewStandardOptions(), agent: "rpcutil", inputs: map[string]string{}}
	command, err := line.parse(args)
	if err != nil {
		return err
	}
	cfg, err := config.NewConfig(line.config)
	if err != nil {
		return err
	}
	cfg.ApplyBuildSettings(choria.BuildInfo())
	cfg.LogLevel = "fatal"
	if line.federations != "" {
		cfg.Choria.FederationCollectives = strings.Split(line.federations, ",")
	}
	fw, err := choria.NewWithConfig(cfg)
	if err != nil {
		return err
	}
	line.nodes.SetDefaultsFromChoria(fw)
	nodes, _, err := line.nodes.Discover(ctx, fw, line.agent, true, false, fw.Logger(command))
	if err != nil {
		return err
	}
	if command == "req" {
		return line.act(ctx, fw, nodes)
	}
	if line.json {
		encoder := json.NewEncoder(os.Stdout)
		encoder.SetIndent("", "  ")
		return encoder.Encode(nodes)
	}
	for _, node := range nodes {
		fmt.Println(node)
	}
	return nil
}

// Sends the request, and prints the results as JSON, or else the names of the nodes that answered.
func (line *commandLine) act(ctx context.Context, fw *choria.Framework, nodes []string) error {
	if len(nodes) == 0 {
		return errors.New("no node was discovered")
	}
	rpc, err := client.New(fw, line.agent, client.DDL(&ddl.DDL{Metadata: metadata(line.agent)}))
	if err != nil {
		return err
	}
	results := replyfmt.RPCResults{Agent: line.agent, Action: line.action}
	var lock sync.Mutex
	keep := func(reply protocol.Reply, result *client.RPCReply) {
		lock.Lock()
		defer lock.Unlock()
		results.Replies = append(results.Replies, &replyfmt.RPCReply{Sender: reply.SenderID(), RPCReply: result})
	}
	options := []client.RequestOption{
		client.Targets(nodes),
		client.Collective(line.nodes.Collective),
		client.LimitMethod(fw.Config.RPCLimitMethod),
		client.LimitSize(line.limit),
		client.Workers(line.workers),
		client.ReplyHandler(keep),
	}
	if line.batch > 0 {
		options = append(options, client.InBatches(line.batch, line.batchSleep))
	}
	if line.limitSeed > 0 {
		options = append(options, client.LimitSeed(line.limitSeed))
	}
	sent, err := rpc.Do(ctx, line.action, line.inputs, options...)
	if err != nil {
		return err
	}
	results.Stats = sent.Stats()
	if line.json && !line.senders {
		return results.RenderJSON(os.Stdout, &ddl.Action{Name: line.action})
	}
	return results.RenderNames(os.Stdout, line.json, true)
}
