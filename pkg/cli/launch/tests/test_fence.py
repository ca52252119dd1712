import time

from pods import PodTest

# It would save at SIGTERM.
TRAIN = "trap 'touch saved-$TRAINJOB_ATTEMPT' TERM; touch started-$TRAINJOB_ATTEMPT; until [ -e end ]; do sleep 0.1; done"


class FenceTest(PodTest):
    def start_attempt(self, number, run="a"):
        process = self.start(run, TRAIN, env={"TRAINJOB_ATTEMPT": str(number)})
        announcement = self.root.dir / f".trainjob/attempts/{run}-{run}"
        self.wait_until(lambda: announcement.exists() and announcement.read_text().strip() == str(number))
        self.wait_for_file(f"started-{number}")
        return process

    def expect_all_finish(self, *processes):
        time.sleep(3)  # Each pod reads the announcement again.
        (self.root.dir / "end").touch()
        for process in processes:
            self.finish(process)

    def test_old_attempt_stops_without_saving(self):
        old = self.start_attempt(9)
        new = self.start_attempt(10)
        self.assertIn("attempt 10 has started, so attempt 9 stops", self.finish(old, 137))
        self.assertNotIn("saved-9", self.root.files())
        self.expect_all_finish(new)

    def test_pods_of_one_attempt_and_of_another_run_continue(self):
        self.expect_all_finish(self.start_attempt(1), self.start_attempt(1), self.start_attempt(2, run="b"))

    def test_recreated_trainjob_starts_at_attempt_1(self):
        self.run_pod("a", "sleep 1", env={"TRAINJOB_ATTEMPT": "3"})
        self.expect_all_finish(self.start_attempt(1))
