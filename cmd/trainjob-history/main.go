// Command trainjob-history keeps the lives of TrainJobs, and shows them when the jobs are gone.
package main

import (
	"os"

	"k8s.io/component-base/cli"
	_ "k8s.io/component-base/logs/json/register" // --logging-format=json

	"github.com/trainjob/controller/cmd/trainjob-history/app"
)

func main() {
	os.Exit(cli.Run(app.NewCommand()))
}
