package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/console"
	"kvorum/security/login"
)

// consoleShutdown is how long pages that are being made have when the console ends.
const consoleShutdown = 2 * time.Second

func consoleCommand() *cobra.Command {
	var flags brokerFlags
	var controllerConfig string
	var readOnly bool
	var entry consoleLogin
	var controllerAddresses []string
	var schemaRegistry string
	var port consolePort
	cmd := &cobra.Command{
		Use: "console", Short: "Show a cluster in the browser", Args: cobra.NoArgs,
		Long: "Console serves web pages about any Kafka cluster on this machine's loopback, until it is\n" +
			"interrupted: what is wrong and what to do, brokers, disks, topics and their records, groups and\n" +
			"their lag, the quorum, who has changed what and when, and who may do what. It shows what the\n" +
			"user may see as whom it logs in.\n\n" +
			"With --read-only=false it also changes things, as far as that user may: topics and their configs,\n" +
			"deleted topics that come back, offsets of groups, single records. It shows first what will change.\n\n" +
			"The address that it prints holds a token, without which nobody else on this machine gets in.\n" +
			"Programs send it as a bearer, and get the same as JSON at /api/v1.",
		Example: "  kvorum console\n  kvorum console -b broker1:9092 --port 8090\n  kvorum console --read-only=false\n" +
			"  kvorum console -b broker1:9092 --login\n" +
			"  kvorum console -b broker1:9092 --oauth-issuer https://login.example.com --oauth-client kvorum\n" +
			"  curl -H \"Authorization: Bearer TOKEN\" http://127.0.0.1:8080/api/v1/topics",
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.registry = &schemaRegistry
			access, err := flags.access(cmd)
			if err != nil {
				return err
			}
			controllers, err := flags.controllersOf(cmd, &access, controllerConfig)
			if err != nil {
				return err
			}
			provider, err := entry.settle(cmd)
			if err != nil {
				return err
			}
			if err := port.settle(cmd); err != nil {
				return err
			}
			if len(entry.mechanisms) > 0 && !cmd.Flags().Changed("read-only") {
				readOnly = false
			}
			return serveConsole(cmd, console.Options{
				Access: access, ControllerSecurity: controllers, Controllers: controllerAddresses, Login: entry.mechanisms, OAuth: provider,
				Changes: !readOnly, Remedies: withCommands,
			}, &port)
		},
	}
	flags.addFor(cmd, 10*time.Second)
	port.add(cmd)
	cmd.Flags().BoolVar(&readOnly, "read-only", true, "change nothing; with --login false unless it is given")
	entry.add(cmd)
	flags.addRegistry(cmd, &schemaRegistry)
	cmd.Flags().StringSliceVar(&controllerAddresses, "bootstrap-controller", nil, "controllers, HOST:PORT separated by commas, for the migration from ZooKeeper "+
		"(default: those that the brokers name)")
	cmd.Flags().StringVar(&controllerConfig, "controller-config", "", "file with a client's properties for the controllers, whose log has the timeline "+
		"(default: the profile's, or as with brokers)")
	return cmd
}

// controllersOf is how the controllers of the brokers' cluster are reached: by a file of their own, that of the profile
// where the brokers are its, too, or as the brokers. It also adds the profile's controllers to brokers, because brokers in
// ZooKeeper mode do not report them.
func (f *brokerFlags) controllersOf(cmd *cobra.Command, brokers *admin.Access, file string) (*login.Settings, error) {
	if file == "" && cmd.Flags().Changed("controller-config") {
		return nil, usageError("--controller-config names no file")
	}
	a, err := f.settle(cmd)
	if err != nil {
		return nil, err
	}
	if a.profile != "" || f.brokers == "" && a.brokers == "" {
		p, err := chosenProfile(a.profile)
		if err != nil {
			return nil, err
		}
		brokers.Controllers = p.Controllers
		if file == "" && f.commandConfig == "" && len(a.security) == 0 {
			file = p.ControllerConfig
		}
	}
	if file == "" {
		return brokers.Security, nil
	}
	return securityOptions{}.settings(cmd, file)
}

func serveConsole(cmd *cobra.Command, options console.Options, port *consolePort) error {
	if len(options.Login) == 0 {
		c, err := admin.Connect(cmd.Context(), options.Access) // now, and not with the first page
		if err != nil {
			return err
		}
		c.Close()
	}
	l, address, err := port.listen(cmd.Context())
	if err != nil {
		return err
	}
	pages := console.New(options)
	server := &http.Server{Handler: pages, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}
	if len(options.Login) == 0 {
		address += "?token=" + pages.Token()
	}
	fmt.Fprintln(cmd.OutOrStdout(), address)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, stop := context.WithCancel(cmd.Context())
	defer stop()
	watching.Go(func() { pages.Watch(ctx) })
	ended := make(chan error, 1)
	go func() {
		<-cmd.Context().Done()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), consoleShutdown)
		defer cancel()
		ended <- errors.Join(server.Shutdown(ctx), server.Close())
	}()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	if err := <-ended; err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
