package workerhook

import (
	"embed"
	"maps"
	"path"
	"sync"
)

const (
	// MountPath is the directory in the training container that holds the Files. They must be executable.
	MountPath = "/var/run/trainjob-hook"
	// Executable is the file that torchrun must start instead of Python.
	Executable = MountPath + "/python"
)

//go:embed python/*.py
var source embed.FS

var files = sync.OnceValue(func() map[string]string {
	// /proc/self/exe is the interpreter that runs torchrun.
	contents := map[string]string{path.Base(Executable): "#!/proc/self/exe " + MountPath + "/launch.py\n"}
	entries, _ := source.ReadDir("python") // Reading embedded files cannot fail.
	for _, entry := range entries {
		data, _ := source.ReadFile("python/" + entry.Name())
		contents[entry.Name()] = string(data)
	}
	return contents
})

// Files returns the content of each of the hook's files by name. The caller may modify the map.
func Files() map[string]string { return maps.Clone(files()) }
