// Package console implements `kvorum console`, which serves the web console for any Kafka cluster.
package console

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/profiles"
	"kvorum/config"
	"kvorum/console"
	"kvorum/internal/bounded/httplimit"
	"kvorum/internal/loglimit"
)

// consoleShutdown is the grace period for in-flight requests when the console shuts down.
const consoleShutdown = 2 * time.Second

const (
	// maxConnections limits the HTTP connections. A browser keeps up to six open.
	maxConnections = 512
	// maxHeaderBytes limits the URL and headers of a request. Browsers also send the cookies of all other applications on 127.0.0.1.
	maxHeaderBytes = 128 << 10
	// requestTimeout limits the time to receive a request. Streaming responses replace the server's deadlines with their own.
	requestTimeout = time.Minute
)

// Command returns the `kvorum console` command.
func Command() *cobra.Command {
	var flags connect.BrokerFlags
	var controllerConfig string
	var readOnly bool
	var entry loginFlags
	var controllerAddresses []string
	var schemaRegistry, publicURL, clusterName string
	var port portFlags
	cmd := &cobra.Command{
		Use: "console", Short: "Start the web console", Args: cobra.NoArgs,
		Long: "Start a web console for any Kafka cluster. By default it listens on the loopback interface, and it\n" +
			"runs until interrupted.\n\n" +
			"The console shows health problems and suggested fixes, brokers, disks, topics and records, consumer\n" +
			"groups and lag, the controller quorum, the change history and ACLs. It shows only what the\n" +
			"authenticated principal is authorized to see.\n\n" +
			"With --read-only=false, the console can also make the changes that the principal is authorized for:\n" +
			"manage topics, configs, ACLs, users and quotas, restore deleted topics, reset or delete groups, and\n" +
			"produce single records. It previews each change first.\n\n" +
			"The printed URL contains an access token, which keeps other users of this machine out. Scripts can\n" +
			"send it as a bearer token to the JSON API at /api/v1.",
		Example: "  kvorum console\n  kvorum console -b broker1:9092 --port 8090\n  kvorum console --read-only=false\n" +
			"  kvorum console -b broker1:9092 --login\n" +
			"  kvorum console -b broker1:9092 --oauth-issuer https://login.example.com --oauth-client kvorum\n" +
			"  kvorum console --login --public-url https://ops.example.com/kafka\n" +
			"  curl -H \"Authorization: Bearer TOKEN\" http://127.0.0.1:8080/api/v1/topics",
		RunE: func(cmd *cobra.Command, _ []string) error {
			public, err := config.ParsePublicURL(publicURL)
			if err != nil {
				return exit.UsageError("--public-url: " + err.Error())
			}
			provider, err := entry.resolve(cmd)
			if err != nil {
				return err
			}
			flags.Registry, flags.UsersLogIn = &schemaRegistry, len(entry.mechanisms) > 0
			access, err := flags.Access(cmd)
			if err != nil {
				return err
			}
			controllers, err := flags.ControllerSecurity(cmd, &access, controllerConfig)
			if err != nil {
				return err
			}
			if err := port.resolve(cmd); err != nil {
				return err
			}
			if len(entry.mechanisms) > 0 && !cmd.Flags().Changed("read-only") {
				readOnly = false
			}
			if clusterName == "" {
				if clusterName, err = profileName(cmd, &flags); err != nil {
					return err
				}
			}
			return serve(cmd, console.Options{
				ClusterName: clusterName,
				Access:      access, ControllerSecurity: controllers, Controllers: controllerAddresses, Login: entry.mechanisms, OAuth: provider,
				AllowChanges: !readOnly, Remedies: advice.AddCommands, PublicURL: public, SeparateControllerConfig: controllers != access.Security,
			}, &port)
		},
	}
	flags.AddWithTimeout(cmd, 10*time.Second)
	port.add(cmd)
	cmd.Flags().StringVar(&clusterName, "cluster-name", "", "name of the cluster in the page header (default: the profile's name, or the cluster ID)")
	cmd.Flags().StringVar(&publicURL, "public-url", "", "`URL` at which browsers reach the console through a reverse proxy; it can have a path prefix")
	cmd.Flags().BoolVar(&readOnly, "read-only", true, "disable all changes; with --login, the default is false")
	entry.add(cmd)
	flags.AddRegistry(cmd, &schemaRegistry)
	cmd.Flags().StringSliceVar(&controllerAddresses, "bootstrap-controller", nil,
		"comma-separated controller addresses (HOST:PORT), for a migration from ZooKeeper (default: as reported by the brokers)")
	cmd.Flags().StringVar(&controllerConfig, "controller-config", "",
		"client properties file for the controllers, which serve the timeline (default: from the profile, or the same as for brokers)")
	return cli.Declare(cli.Serves, cmd)
}

// profileName returns the name of the profile that supplies the broker addresses, or an empty string if no profile does.
func profileName(cmd *cobra.Command, flags *connect.BrokerFlags) (string, error) {
	options, err := flags.Resolve(cmd)
	if err != nil || flags.Brokers+options.Brokers != "" {
		return "", err
	}
	all, err := profiles.Read(env.Of(cmd))
	if err != nil {
		return "", err
	}
	name, _, err := all.Select(options.Profile)
	return name, err
}

func serve(cmd *cobra.Command, options console.Options, port *portFlags) error {
	if len(options.Login) == 0 {
		c, err := admin.Connect(cmd.Context(), options.Access) // fail at startup, not on the first page load
		if err != nil {
			return err
		}
		c.Close()
	}
	l, address, err := port.listen(cmd.Context())
	if err != nil {
		return err
	}
	if public := options.PublicURL; public.Origin != "" {
		address = public.Origin + public.Prefix + "/"
	}
	pages := console.New(options)
	server := &http.Server{Handler: pages, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ReadTimeout: requestTimeout, WriteTimeout: 2 * requestTimeout, MaxHeaderBytes: maxHeaderBytes,
		ConnContext: httplimit.ConnContext, ConnState: httplimit.ConnState,
		ErrorLog: loglimit.ForLibrary(loglimit.New(slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))), "HTTP connection failed")}
	if len(options.Login) == 0 {
		address += "?token=" + pages.Token()
	}
	output.Fprintln(cmd.OutOrStdout(), address)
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
