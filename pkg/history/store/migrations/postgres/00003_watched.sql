-- +goose Up
CREATE TABLE watched (
  since BIGINT PRIMARY KEY,
  until BIGINT NOT NULL
);
CREATE INDEX watched_by_until ON watched (until);
-- Earlier versions did not record their gaps. Treat the time until their last write as watched.
INSERT INTO watched SELECT 0, MAX(GREATEST(created, finished, deleted, counted_until)) FROM jobs HAVING COUNT(*) > 0;

-- Earlier versions estimated the times of TrainJobs that had vanished, or ignored their events.
CREATE TABLE unsettled (uid TEXT PRIMARY KEY);
INSERT INTO unsettled SELECT uid FROM jobs WHERE uncertain = 1 AND deletion_reason IN ('Unknown', 'TTLExpired');
