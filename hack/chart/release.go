package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/yaml"
)

// pack writes the chart as an archive that Helm installs from. The same chart, version and
// time make the same bytes, which Helm's own packager does not promise.
func pack(artifacts, out, version string, created time.Time) error {
	var archive bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&archive, gzip.BestCompression)
	if err != nil {
		return err
	}
	files := tar.NewWriter(zipped)
	root := os.DirFS(filepath.Join(artifacts, "chart"))
	// In the order of names, for which WalkDir is known.
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if strings.HasSuffix(name, ".tgz") {
			return nil
		}
		content, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		if name == "Chart.yaml" {
			if content, err = versioned(content, version); err != nil {
				return err
			}
		}
		header := &tar.Header{Typeflag: tar.TypeReg, Name: path.Join("trainjob-controller", name), Mode: 0o644, Size: int64(len(content)), ModTime: created}
		if err := files.WriteHeader(header); err != nil {
			return err
		}
		_, err = files.Write(content)
		return err
	})
	if err != nil {
		return err
	}
	if err := files.Close(); err != nil {
		return err
	}
	if err := zipped.Close(); err != nil {
		return err
	}
	return os.WriteFile(out, archive.Bytes(), 0o644)
}

// versioned is Chart.yaml with a version. Helm's versions begin with a number, tags of
// images with a v.
func versioned(content []byte, version string) ([]byte, error) {
	var chart map[string]any
	if err := yaml.Unmarshal(content, &chart); err != nil {
		return nil, err
	}
	chart["version"], chart["appVersion"] = strings.TrimPrefix(version, "v"), version
	return yaml.Marshal(chart)
}

// install writes all objects of a folder of artifacts into one file, for kubectl apply.
func (b *builder) install(folder, out, image, version string) error {
	kustomization, err := yaml.Marshal(map[string]any{
		"resources": []string{"../" + folder},
		"images": []map[string]string{
			{"name": "trainjob-controller", "newName": image, "newTag": version},
			{"name": "preflight", "newName": path.Join(path.Dir(image), "preflight"), "newTag": version},
		},
	})
	if err != nil {
		return err
	}
	if err := b.files.WriteFile("/artifacts/install/kustomization.yaml", kustomization); err != nil {
		return err
	}
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(b.files, "/artifacts/install")
	if err != nil {
		return fmt.Errorf("build artifacts/%s: %w", folder, err)
	}
	text, err := built.AsYaml()
	if err != nil {
		return err
	}
	return os.WriteFile(out, text, 0o644)
}

// release writes what of a release is made of the manifests.
func release(artifacts, out, image, version string, created time.Time) error {
	if err := pack(artifacts, filepath.Join(out, "trainjob-controller-"+strings.TrimPrefix(version, "v")+".tgz"), version, created); err != nil {
		return err
	}
	b, err := newBuilder(artifacts)
	if err != nil {
		return err
	}
	if err := b.install("deploy", filepath.Join(out, "install.yaml"), image, version); err != nil {
		return err
	}
	return b.install("runtimes", filepath.Join(out, "runtimes.yaml"), image, version)
}
