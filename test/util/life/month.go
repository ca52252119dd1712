package life

import (
	"fmt"
	"math/rand/v2"
	"time"

	trainer "github.com/trainjob/controller/apis/trainer/v1alpha1"
	"github.com/trainjob/controller/pkg/history"
)

// Month returns sample TrainJobs of three teams from the 30 days before now. The node gpu-07 is faulty.
func Month(now time.Time) (changes []history.Change) {
	random := rand.New(rand.NewPCG(1, 2))
	minutes := func(limit int) time.Duration { return time.Duration(1+random.IntN(limit)) * time.Minute }

	for i := range 190 {
		namespace := []string{"nlp", "nlp", "nlp", "vision", "vision", "speech"}[random.IntN(6)]
		l := New(namespace, fmt.Sprint("run-", i), 1+random.Int32N(3), 8, now.AddDate(0, 0, -30).Add(minutes(29*24*60)))
		l.Start(minutes(20)).Wait(minutes(600))

		switch random.IntN(16) {
		case 0:
			l.Crash("gpu-07", trainer.FailureGPUHardwareError).Stop(minutes(5)).Restart().Start(minutes(20)).Wait(minutes(300))
		case 1:
			l.Hang(minutes(240), "gpu-07").Stop(minutes(5)).Restart().Start(minutes(20)).Wait(minutes(300))
		case 2, 3, 4:
			if namespace == "nlp" {
				changes = append(changes, l.Crash("gpu-02", trainer.FailureOOMKilled).Stop(minutes(30)).Finish(trainer.TrainJobFailed).Change())
				continue
			}
		}

		changes = append(changes, l.Stop(0).Finish(trainer.TrainJobComplete).Change())
	}

	return changes
}
