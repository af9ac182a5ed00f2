// Command atoll is the database node and the tool that operates it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/atolldb/atoll/node/server"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// usageError is a mistake in the command line: exit code 2.
type usageError struct{ error }

func (u usageError) Unwrap() error { return u.error }

// run executes the command line and returns the exit code: 0, 1 for a failure, 2 for usage, 130 for a task that was
// interrupted. What runs until it is stopped has not failed then.
func run(ctx context.Context, args []string) int {
	root := rootCommand()
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		switch cmd.Name() {
		case "start", "demo", "sql":
			return 0
		}
		fmt.Fprintln(os.Stderr, "atoll: interrupted before it was done; run it again")
		return 130
	}
	fmt.Fprintf(os.Stderr, "atoll: %v\n", err)
	var usage usageError
	if errors.As(err, &usage) {
		return 2
	}
	return 1
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "atoll",
		Short:         "Atoll is a distributed SQL database that survives the loss of a zone",
		Version:       server.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		// A command without a verb shows what there is; a wrong verb is a usage error.
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usageError{fmt.Errorf("unknown command %q: see atoll --help", args[0])}
			}
			return cmd.Help()
		},
		Args: cobra.ArbitraryArgs,
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w: see %s --help", err, cmd.CommandPath())}
	})
	root.AddCommand(demoCommand(), startCommand(), initCommand(), sqlCommand(), zonesCommand(), nodeCommand(), policyCommand(), passwordCommand(), recoverCommand())
	return root
}

// noArgs refuses positional arguments as a usage error.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return usageError{fmt.Errorf("unexpected argument %q: see %s --help", args[0], cmd.CommandPath())}
	}
	return nil
}

// exactArgs wants named positional arguments.
func exactArgs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != len(names) {
			return usageError{fmt.Errorf("%s takes %d argument(s): %v: see %s --help", cmd.CommandPath(), len(names), names, cmd.CommandPath())}
		}
		return nil
	}
}
