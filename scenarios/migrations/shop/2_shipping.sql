-- migrate:up
ALTER TABLE orders ADD COLUMN shipped timestamptz;

-- migrate:down
ALTER TABLE orders DROP COLUMN shipped;
