//go:build release

package deploy

import (
	"path/filepath"
	"testing"
)

// image is the configuration of a container image, and the directory with its files.
type image struct {
	root         string
	Architecture string
	Config       struct{ Healthcheck struct{ Test []string } }
}

func unpackImage(t *testing.T, file string) image {
	dir, img := t.TempDir(), image{root: t.TempDir()}
	run(t, "tar", "-C", dir, "-xf", file)
	var manifest [1]struct {
		Config string
		Layers []string
	}
	readJSON(t, dir+"/manifest.json", &manifest)
	readJSON(t, filepath.Join(dir, manifest[0].Config), &img)
	for _, layer := range manifest[0].Layers {
		run(t, "tar", "-C", img.root, "--numeric-owner", "-xf", filepath.Join(dir, layer))
	}
	return img
}
