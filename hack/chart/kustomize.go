package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// kustomize builds a kustomization and returns the resulting YAML. The kustomization is placed in a
// subdirectory of an in-memory copy of artifacts, so it must use relative paths such as ../deploy.
func kustomize(artifacts, kustomization string) ([]byte, error) {
	files := filesys.MakeFsInMemory()
	err := fs.WalkDir(os.DirFS(artifacts), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(artifacts, name))
		if err != nil {
			return err
		}
		return files.WriteFile(path.Join("/artifacts", name), content)
	})
	if err != nil {
		return nil, err
	}
	if err := files.WriteFile("/artifacts/build/kustomization.yaml", []byte(kustomization)); err != nil {
		return nil, err
	}
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, "/artifacts/build")
	if err != nil {
		return nil, fmt.Errorf("kustomize build: %w", err)
	}
	return resources.AsYaml()
}
