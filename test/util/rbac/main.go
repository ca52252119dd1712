package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/trainjob/controller/test/util/harness"
)

// nativeGangGroup is the API group of native gang scheduling, which the prebuilt Kubernetes version does not support.
const nativeGangGroup = "scheduling.k8s.io"

// exceptions lists required permissions that never appear in the tests' audit logs.
var exceptions = []exception{
	{"update", "trainer.kubeflow.org", "trainjobs/finalizers",
		"never requested, but required by the OwnerReferencesPermissionEnforcement admission plugin"},
	{"update", "", "secrets",
		"replaces an invalid or expiring CA, and removes the old one after an hour; tested with a fake clock in pkg/webhook/cert"},
	{"update", nativeGangGroup, "podgroups",
		"updates a PodGroup that changed while its TrainJob was suspended; the shared code is tested with scheduler-plugins PodGroups"},
}

// exception is an unused permission and the reason for keeping it.
type exception struct{ verb, group, resource, reason string }

func main() {
	roles := flag.String("roles", filepath.Join(harness.SourceDir(), "artifacts", "rbac"), "`directory` that contains the roles")
	used := flag.String("used", harness.RBACUsageDir(), "`directory` with the usage records that the tests wrote")
	flag.Parse()
	if err := run(*roles, *used); err != nil {
		fmt.Fprintln(os.Stderr, "rbac:", err)
		os.Exit(1)
	}
}

func run(roles, used string) error {
	files, err := filepath.Glob(filepath.Join(used, "*.tsv"))
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return fmt.Errorf("no RBAC usage records in %q: run `make test-all`", used)
	}
	granted, err := readRoles(roles)
	if err != nil {
		return err
	}
	permissions, err := readUsedPermissions(files)
	if err != nil {
		return err
	}

	exceptions := slices.Clone(exceptions)
	if !slices.Contains(permissions, harness.Permission{Verb: "create", Group: nativeGangGroup, Resource: "podgroups"}) {
		fmt.Printf("rbac: not checking API group %s, because its tests did not run. K8S=pinned runs them.\n", nativeGangGroup)
		granted = slices.DeleteFunc(granted, func(g grant) bool { return g.group == nativeGangGroup })
		exceptions = slices.DeleteFunc(exceptions, func(e exception) bool { return e.group == nativeGangGroup })
	}

	if err := errors.Join(comparePermissions(granted, permissions, exceptions)...); err != nil {
		return err
	}
	fmt.Printf("rbac: all %d permissions in %s are used (%d exceptions, %d usage records)\n",
		len(granted), filepath.Base(roles), len(exceptions), len(files))
	return nil
}

func readUsedPermissions(files []string) ([]harness.Permission, error) {
	var all []harness.Permission
	for _, file := range files {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		permissions, err := harness.ParsePermissions(f)
		f.Close()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, permissions...)
	}
	return all, nil
}

// comparePermissions returns an error for each unused permission and each stale exception.
func comparePermissions(granted []grant, used []harness.Permission, exceptions []exception) []error {
	var errs []error
	matched := map[exception]bool{}
	for _, g := range granted {
		isUsed := slices.ContainsFunc(used, g.covers)
		index := slices.IndexFunc(exceptions, func(e exception) bool {
			return e.verb == g.verb && e.group == g.group && e.resource == g.resource
		})
		if index >= 0 && !isUsed {
			matched[exceptions[index]] = true
		}
		if index < 0 && !isUsed {
			errs = append(errs, fmt.Errorf("%s is never used: remove it, or add an exception with a reason in test/util/rbac", g))
		}
	}
	for _, e := range exceptions {
		if !matched[e] {
			errs = append(errs, fmt.Errorf("stale exception in test/util/rbac: %s %s in API group %q is used or no longer granted: "+
				"remove the exception",
				e.verb, e.resource, e.group))
		}
	}
	return errs
}
