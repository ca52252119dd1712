package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// scenarios lists all scenarios in their default order.
var scenarios = []string{"life", "queued", "scale", "pods", "neighbors", "large", "plugin", "upload", "packages", "history", "usage"}

// options holds the command-line options. parseOptions describes them.
type options struct {
	scenarios    []string
	life         int
	queued       int
	scale        []int
	idle         time.Duration
	pods         int
	podsDuration time.Duration
	neighbors    int
	largeJobs    int
	large        []int
	plugin       []int
	upload       []int
	history      []int

	controllerManagerQPS int

	limit         bool
	quiet         time.Duration
	clients       int
	flags         string
	controller    string
	before        string
	historyBefore string
	pluginBefore  string
	peers         []command
	peerCRDs      string
	runs          int
	out           string
	profiles      string
}

// parseOptions parses and validates the command-line flags.
func parseOptions(args []string) (*options, error) {
	o := &options{}
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	which := fs.String("scenarios", strings.Join(scenarios, ","), "comma-separated list of scenarios to run")
	n := fs.Int("n", 0, "number of TrainJobs for all scenarios; overrides the per-scenario flags")
	fs.IntVar(&o.life, "life", 300, "life: number of TrainJobs that run from creation to Complete")
	fs.IntVar(&o.queued, "queued", 300, "queued: number of TrainJobs that are created suspended, and then resumed")
	scale := fs.String("scale", "1000,10000,100000", "scale: comma-separated numbers of existing TrainJobs, in ascending order")
	fs.IntVar(&o.pods, "pods", 10000, "pods: number of TrainJobs with 8 pods each, half of them running and half unschedulable")
	fs.DurationVar(&o.podsDuration, "pods-for", 65*time.Second, "pods: how long to count the requests of the idle controller")
	fs.BoolVar(&o.limit, "limit", true, "life: also measure plain JobSets without TrainJobs")
	fs.IntVar(&o.largeJobs, "large-jobs", 10, "neighbors: number of TrainJobs with thousands of tolerations")
	fs.IntVar(&o.neighbors, "neighbors", 5000, "neighbors: number of TrainJobs to create in a burst in the noisy neighbor's namespace")
	large := fs.String("large", "250,2000", "large: comma-separated numbers of pods, in ascending order; -n does not override it")
	history := fs.String("history", "2000,200000", "history and usage: comma-separated numbers of records, in ascending order; -n does not override it")
	fs.StringVar(&o.historyBefore, "history-before", "", "history: path to a previous build of trainjob-history to compare with")
	plugin := fs.String("plugin", "50,500",
		"plugin: comma-separated numbers of TrainJobs in a sweep, in ascending order, with which the other inputs grow; -n does not override it")
	upload := fs.String("upload", "4500,45000", "upload: comma-separated numbers of files in 22 MiB, in ascending order; -n does not override it")
	fs.StringVar(&o.pluginBefore, "plugin-before", "", "upload and packages: path to a previous build of kubectl-trainjob to compare with")
	fs.IntVar(&o.controllerManagerQPS, "controller-manager-qps", 0,
		"life, queued and large: requests per second for each controller of kube-controller-manager, whose own default is 20. "+
			"If set, the Job controller also has its default of 5 workers (default 500, with 20 workers)")
	fs.DurationVar(&o.idle, "idle", 20*time.Second, "scale: how long to measure the idle controller")
	fs.DurationVar(&o.quiet, "quiet", 1500*time.Millisecond, "period without writes after which a controller is considered idle")
	fs.IntVar(&o.clients, "clients", 20, "number of concurrent clients that create TrainJobs")
	fs.StringVar(&o.controller, "controller", "", "path to the controller binary (default: build from source)")
	fs.StringVar(&o.flags, "flags", "", "additional flags for the controller")
	fs.StringVar(&o.before, "before", os.Getenv("BEFORE"), "path to a previous build of the controller to compare with (default: $BEFORE)")
	fs.Func("peer", "another controller to compare with, as NAME=COMMAND; {kubeconfig} and {address} are substituted; can be repeated", o.addPeer)
	fs.StringVar(&o.peerCRDs, "peer-crds", "", "directory with the CRDs of the peers (default: this project's CRDs)")
	fs.IntVar(&o.runs, "runs", 1, "number of alternating runs of each controller; the results are medians and ranges")
	fs.StringVar(&o.out, "out", filepath.Join(".local", "bench", "result.json"),
		"JSON file for the results; a Markdown table is written next to it")
	fs.StringVar(&o.profiles, "profiles", "",
		"directory for pprof profiles: the API server in life, and the first 30s and the final heap of each controller")
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}

	var scaleErr, largeErr, pluginErr, uploadErr, historyErr, scenariosErr error
	o.scale, scaleErr = parseSizes("scale", *scale)
	o.large, largeErr = parseSizes("large", *large)
	o.history, historyErr = parseSizes("history", *history)
	o.plugin, pluginErr = parseSizes("plugin", *plugin)
	o.upload, uploadErr = parseSizes("upload", *upload)
	o.scenarios, scenariosErr = parseScenarios(*which)

	if *n > 0 {
		o.life = *n
		o.queued = *n
		o.scale = []int{*n}
		o.pods = *n
		o.neighbors = *n
	}

	return o, errors.Join(scaleErr, largeErr, pluginErr, uploadErr, historyErr, scenariosErr, o.validate())
}

// addPeer adds a controller that is specified as NAME=COMMAND.
func (o *options) addPeer(value string) error {
	name, line, _ := strings.Cut(value, "=")
	if len(validation.IsDNS1123Label(name)) > 0 || line == "" {
		return errors.New("must be NAME=COMMAND, such as other='/opt/manager --kubeconfig={kubeconfig}'")
	}
	if !isPeer(name) || slices.ContainsFunc(o.peers, func(c command) bool { return c.name == name }) {
		return fmt.Errorf("the name %q is already in use", name)
	}
	o.peers = append(o.peers, command{name: name, line: line})
	return nil
}

func parseScenarios(list string) ([]string, error) {
	var names []string
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(scenarios, name) {
			return nil, fmt.Errorf("invalid -scenarios value %q: must be one of %s", name, strings.Join(scenarios, ", "))
		}
		names = append(names, name)
	}
	return names, nil
}

func parseSizes(name, list string) ([]int, error) {
	var all []int
	for word := range strings.SplitSeq(list, ",") {
		var n int
		if _, err := fmt.Sscanf(word+"\n", "%d\n", &n); err != nil || n < 1 {
			return nil, fmt.Errorf("invalid -%s value %q: must be a positive integer", name, word)
		}
		all = append(all, n)
	}
	if !slices.IsSorted(all) {
		return nil, fmt.Errorf("invalid -%s value %q: must be in ascending order", name, list)
	}
	return all, nil
}

func (o *options) validate() error {
	var errs []error
	for name, value := range map[string]float64{
		"life":       float64(o.life),
		"queued":     float64(o.queued),
		"neighbors":  float64(o.neighbors),
		"large-jobs": float64(o.largeJobs),
		"pods":       float64(o.pods),
		"pods-for":   float64(o.podsDuration),
		"idle":       float64(o.idle),
		"quiet":      float64(o.quiet),
		"runs":       float64(o.runs),
		"clients":    float64(o.clients),
	} {
		if value <= 0 {
			errs = append(errs, fmt.Errorf("-%s must be greater than 0", name))
		}
	}
	return errors.Join(errs...)
}
