// Command trainjob-history is the history server. It records TrainJobs and serves their history
// after they are deleted.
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
