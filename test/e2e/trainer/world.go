package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
)

// world describes a process's rank and the configuration of its process group.
type world struct {
	rank, size int
	// masterAddr is the host:port that rank 0 listens on.
	masterAddr string
	// local is the number of processes to launch on this node. It is 1 in a worker process.
	local int
}

// worldFromEnv reads the process group configuration from the environment variables of the configured framework.
func worldFromEnv(env func(string) string) (world, error) {
	switch {
	case env("RANK") != "": // This is a worker process that was started by torchrun or launch().
		return parseWorld(env, "RANK", "WORLD_SIZE", net.JoinHostPort(env("MASTER_ADDR"), env("MASTER_PORT")))
	case env("PET_NNODES") != "":
		w, err := parseWorld(env, "PET_NODE_RANK", "PET_NNODES", net.JoinHostPort(env("PET_MASTER_ADDR"), env("PET_MASTER_PORT")))
		if err != nil {
			return w, err
		}
		w.local, err = parseNProc(env("PET_NPROC_PER_NODE"))
		return w, err
	case env("JAX_NUM_PROCESSES") != "":
		return parseWorld(env, "JAX_PROCESS_ID", "JAX_NUM_PROCESSES", env("JAX_COORDINATOR_ADDRESS"))
	case env("DMLC_NUM_WORKER") != "":
		return parseWorld(env, "DMLC_TASK_ID", "DMLC_NUM_WORKER", net.JoinHostPort(env("DMLC_TRACKER_URI"), env("DMLC_TRACKER_PORT")))
	default:
		return world{}, fmt.Errorf("no framework environment variables: PET_NNODES, JAX_NUM_PROCESSES and DMLC_NUM_WORKER are empty")
	}
}

func parseWorld(env func(string) string, rank, size, masterAddr string) (world, error) {
	w := world{masterAddr: masterAddr, local: 1}
	var err error
	if w.rank, err = strconv.Atoi(env(rank)); err != nil {
		return w, fmt.Errorf("%s: %w", rank, err)
	}
	if w.size, err = strconv.Atoi(env(size)); err != nil {
		return w, fmt.Errorf("%s: %w", size, err)
	}
	if w.rank < 0 || w.rank >= w.size {
		return w, fmt.Errorf("%s=%d is out of range for %s=%d", rank, w.rank, size, w.size)
	}
	if _, _, err := net.SplitHostPort(masterAddr); err != nil {
		return w, fmt.Errorf("invalid rank 0 address: %w", err)
	}
	return w, nil
}

// parseNProc parses PET_NPROC_PER_NODE as torchrun does on a node without GPUs.
func parseNProc(value string) (int, error) {
	if value == "auto" || value == "cpu" {
		return runtime.NumCPU(), nil
	}
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("invalid PET_NPROC_PER_NODE %q: must be auto, cpu or a positive integer", value)
	}
	return n, nil
}

// launch starts this node's worker processes, as torchrun does, and kills them all if one fails.
func launch(node world) error {
	host, port, err := net.SplitHostPort(node.masterAddr)
	if err != nil {
		return err
	}
	exited := make(chan error, node.local)
	var all []*exec.Cmd
	for i := range node.local {
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		cmd.Env = append(os.Environ(), "MASTER_ADDR="+host, "MASTER_PORT="+port,
			fmt.Sprintf("RANK=%d", node.rank*node.local+i), fmt.Sprintf("WORLD_SIZE=%d", node.size*node.local))
		if err := cmd.Start(); err != nil {
			return err
		}
		all = append(all, cmd)
		go func() { exited <- cmd.Wait() }()
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	go func() {
		for range signals {
			for _, cmd := range all {
				_ = cmd.Process.Signal(syscall.SIGTERM) // It may already have exited.
			}
		}
	}()
	var first error
	for range all {
		if err := <-exited; err != nil && first == nil {
			first = fmt.Errorf("worker on node %d: %w", node.rank, err)
			for _, cmd := range all {
				_ = cmd.Process.Kill() // It may already have exited.
			}
		}
	}
	return first
}
