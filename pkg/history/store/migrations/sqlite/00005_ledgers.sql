-- +goose Up
-- The server computes the ledgers of the existing records after it has started. Until then, they can belong to any period.
ALTER TABLE jobs ADD COLUMN ledger BLOB;
ALTER TABLE jobs ADD COLUMN ledger_end INTEGER NOT NULL DEFAULT 8589934592; -- Unix seconds
