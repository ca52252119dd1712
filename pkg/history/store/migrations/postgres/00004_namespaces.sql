-- +goose Up
CREATE TABLE namespaces (
  name         TEXT NOT NULL PRIMARY KEY,
  uid          TEXT NOT NULL DEFAULT '', -- of the last namespace with this name, if one has been observed
  purged_until BIGINT NOT NULL DEFAULT 0 -- the latest deletion time of a purged record
);
-- An earlier version may have purged anything that is older than what it has kept.
INSERT INTO namespaces (name, purged_until) SELECT namespace, MIN(deleted) FROM jobs WHERE deleted > 0 GROUP BY namespace;
