package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// key names an object among others, whatever the version of its API.
type key struct{ group, kind, namespace, name string }

func (k key) String() string {
	return strings.Trim(k.kind+"."+k.group, ".") + " " + strings.TrimPrefix(k.namespace+"/"+k.name, "/")
}

// object is one as JSON has it.
type object = map[string]any

// builder builds kustomizations over a copy of the folder artifacts, in memory.
type builder struct{ files filesys.FileSystem }

func newBuilder(artifacts string) (*builder, error) {
	b := &builder{files: filesys.MakeFsInMemory()}
	err := fs.WalkDir(os.DirFS(artifacts), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if name == "chart" {
				return fs.SkipDir
			}
			return nil
		}
		content, err := os.ReadFile(filepath.Join(artifacts, name))
		if err != nil {
			return err
		}
		return b.files.WriteFile(path.Join("/artifacts", filepath.ToSlash(name)), content)
	})
	return b, err
}

// build is what kustomize builds out of a folder of artifacts.
func (b *builder) build(folder string) (map[key]object, error) {
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(b.files, path.Join("/artifacts", folder))
	if err != nil {
		return nil, fmt.Errorf("build artifacts/%s: %w", folder, err)
	}
	objects := map[key]object{}
	for _, resource := range built.Resources() {
		content, err := resource.Map()
		if err != nil {
			return nil, fmt.Errorf("%s of artifacts/%s: %w", resource.OrgId(), folder, err)
		}
		gvk := resource.GetGvk()
		objects[key{gvk.Group, gvk.Kind, resource.GetNamespace(), resource.GetName()}] = content
	}
	return objects, nil
}

// compose is what kustomize builds out of a folder with more components.
func (b *builder) compose(resource string, components ...string) (map[key]object, error) {
	return b.custom("resources: [../" + resource + "]\n" + list("components", components))
}

// custom is what kustomize builds out of a kustomization in a folder beside base.
func (b *builder) custom(kustomization string) (map[key]object, error) {
	const folder = "deploy/composed"
	if err := b.files.WriteFile("/artifacts/"+folder+"/kustomization.yaml", []byte(kustomization)); err != nil {
		return nil, err
	}
	return b.build(folder)
}

func list(field string, components []string) string {
	if len(components) == 0 {
		return ""
	}
	text := field + ":\n"
	for _, component := range components {
		text += "- ../components/" + component + "\n"
	}
	return text
}
