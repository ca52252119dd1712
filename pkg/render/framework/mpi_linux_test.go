package framework

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// localSSH replaces ssh. It runs the command on this machine, under the host name of the worker.
const localSSH = `#!/bin/bash
while [[ $1 == -* ]]; do
  if [[ $1 == -o ]]; then shift; fi
  shift
done
host=$1
shift
grep -qx "[0-9.]* $host" /etc/hosts || { echo "ssh: unknown host $host" >&2; exit 255; }
pod=${host%%.*}
mkdir "/mnt/$pod"
exec env -i "PATH=$PATH" "HOME=$HOME" "TMPDIR=/mnt/$pod" unshare --uts bash -c "hostname $pod; $*"
`

// With more than 64 workers, Open MPI 4 lets the first ones start the rest, and sends them the host
// names in a compressed form. The test runs the mpirun on PATH, which can be version 4 or 5.
func TestOpenMPIStartsManyWorkers(t *testing.T) {
	if out, _ := exec.CommandContext(t.Context(), "mpirun", "--version").Output(); !strings.Contains(string(out), "Open MPI") {
		t.Skip("Open MPI is not installed: run hack/packages.sh openmpi-bin")
	}

	const name = "llama-20270105093000"
	const workers = 66
	out, errs := Build(mpiInput(func(in *Input) {
		in.TrainJobName = name
		in.Nodes = workers
	}))
	if len(errs) > 0 {
		t.Fatal(errs)
	}

	var want []string
	hosts := "127.0.0.1 localhost launcher\n"
	for i := range workers {
		pod := fmt.Sprintf("%s-node-0-%d", name, i)
		want = append(want, fmt.Sprintf("%d %s", i, pod))
		hosts += fmt.Sprintf("127.0.1.%d %s.%s\n", i+1, pod, name)
	}

	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"ssh": localSSH, "hosts": hosts, mpiHostfileName: out.ConfigMaps[0].Data[mpiHostfileName]})
	var env []string
	for _, variable := range out.Containers[0].Env {
		env = append(env, variable.Name+"="+strings.ReplaceAll(variable.Value, mpiHostfileDir, dir))
	}

	log, exitCode := runIsolated(t, dir, env, `hostname launcher && mount -t tmpfs tmpfs /mnt && export PATH=$PWD:$PATH TMPDIR=/mnt &&
mpirun --allow-run-as-root sh -c 'echo "rank $OMPI_COMM_WORLD_RANK $(uname -n)"'`)

	var got []string
	for line := range strings.Lines(log) {
		if rank, found := strings.CutPrefix(line, "rank "); found {
			got = append(got, strings.TrimSpace(rank))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" || exitCode != 0 {
		t.Errorf("mpirun exited with code %d:\n%s\nunexpected ranks and hosts (-want +got):\n%s", exitCode, log, diff)
	}
}
