package deploycmd

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// localImage is the name that build.sh gives the image. No public registry serves that name, so nobody pulls a third party's
// image by mistake.
const localImage = "localhost/syllecta"

var imagePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._/:@-]*$`)

func newGenerateCompose(t *cli.Terminal, r Release) *cobra.Command {
	return printsWithImage(t, r, &cobra.Command{
		Use:     "compose",
		Short:   "Print a Docker Compose file for three nodes on one machine",
		Example: `  syllecta generate compose > compose.yaml && docker compose up --detach`,
	}, func() (string, error) { return r.Compose, nil })
}

func newGenerateKubernetes(t *cli.Terminal, r Release) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "kubernetes",
		Short: "Print Kubernetes manifests for a three-node cluster",
		Example: `  syllecta tls init --kubernetes | kubectl create --save-config -f -
  syllecta generate kubernetes --image images.example.net/syllecta:0.18.0 > syllecta.yaml
  test -e kustomization.yaml || echo 'resources: [syllecta.yaml]' > kustomization.yaml
  kubectl apply -k .`,
	}
	replicas := cmd.Flags().Int("replicas", len(kubernetesPods), "`number` of pods; a new cluster must start with three")
	survivor := cmd.Flags().String("recover", "", "print only a recovery pod, in which you can run \"syllecta recover\" on the volume of this `pod`")
	cmd.MarkFlagsMutuallyExclusive("replicas", "recover")
	return printsWithImage(t, r, cmd, func() (string, error) {
		if !cmd.Flags().Changed("recover") {
			manifests := strings.Replace(r.Kubernetes, "replicas: 3", "replicas: "+strconv.Itoa(*replicas), 1)
			return manifests, cli.InRange("replicas", *replicas, len(kubernetesPods), maxTLSNodes)
		}
		if !podPattern.MatchString(*survivor) {
			return "", cli.UsageErrorf("--recover: invalid pod name %q; use a name such as syllecta-0", cli.Shorten(*survivor))
		}
		return strings.ReplaceAll(r.RecoverPod, "POD_NAME", *survivor), nil
	})
}

// printsWithImage adds the flag --image to cmd, and makes cmd print the file that the function `text` returns. The value of
// --image replaces the name of the container image in that file.
func printsWithImage(t *cli.Terminal, r Release, cmd *cobra.Command, text func() (string, error)) *cobra.Command {
	image := cmd.Flags().String("image", localImage+":"+r.Version, "`name` of the container image")
	cmd.RunE = cli.Verb(func(*cobra.Command, []string) error {
		if !imagePattern.MatchString(*image) {
			return cli.UsageErrorf("--image: invalid image name %q; use a name such as images.example.net/syllecta:0.18.0",
				cli.Shorten(*image))
		}
		file, err := text()
		if err != nil {
			return err
		}
		return t.PrintText(strings.ReplaceAll(file, localImage+":VERSION", strconv.Quote(*image)))
	})
	return cmd
}
