-- +goose Up
ALTER TABLE jobs ADD COLUMN uncertain INTEGER NOT NULL DEFAULT 0;
ALTER TABLE jobs ADD COLUMN initializing INTEGER NOT NULL DEFAULT 0;
-- These TrainJobs may have finished while the server was down.
UPDATE jobs SET state = 'Unknown', uncertain = 1 WHERE state = 'Deleted' AND deletion_reason = 'Unknown';
