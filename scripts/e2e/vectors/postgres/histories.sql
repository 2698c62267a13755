-- NOT NULL and CHECK take precedence over DO NOTHING. A skipped row enters no index.
CREATE TABLE t (id int PRIMARY KEY, a int UNIQUE, b int NOT NULL CHECK (b > 0), c numeric CHECK (c < 10));
ALTER TABLE t ADD g int GENERATED ALWAYS AS (b * b) STORED;
CREATE INDEX ON t ((1 / c));
INSERT INTO t VALUES (1, 1, 1, 1);
INSERT INTO t VALUES (2, 1, NULL, 1) ON CONFLICT DO NOTHING;
INSERT INTO t VALUES (2, 1, 0, 1) ON CONFLICT (a) DO NOTHING;
INSERT INTO t VALUES (2, 1, 1, 11) ON CONFLICT DO NOTHING;
INSERT INTO t VALUES (2, 1, 100000, 1) ON CONFLICT DO NOTHING;
INSERT INTO t VALUES (2, 1, 1, 0), (3, 1, 1, NULL), (4, 1, 1, 9) ON CONFLICT DO NOTHING;
ALTER TABLE t DROP CONSTRAINT t_b_check;
INSERT INTO t VALUES (2, 1, 0, 1) ON CONFLICT (a) DO NOTHING;

-- An explicit key does not move a restarted identity.
CREATE TABLE t (id serial PRIMARY KEY, a int, g int GENERATED ALWAYS AS (a) STORED);
BEGIN;
TRUNCATE t RESTART IDENTITY;
INSERT INTO t VALUES (1001); -- waiting
COMMIT;
SELECT nextval('t_id_seq');
-- A generated column takes no USING.
ALTER TABLE t ALTER g TYPE int USING g::int;

-- A unique key compares numerics by value.
CREATE TABLE t (id serial PRIMARY KEY, n numeric UNIQUE, m numeric, s text UNIQUE);
INSERT INTO t (n, m, s) VALUES (10.00, 1, '1'), (100, 1.0, '1.0');
INSERT INTO t (n) VALUES (1), (0), (-2.5), (10.000000000000000000000001), ('NaN'), (NULL), (NULL);
INSERT INTO t (n) VALUES (10);
INSERT INTO t (n) VALUES ('NaN');
UPDATE t SET n = -2.500 WHERE id = 1;
INSERT INTO t (n) VALUES (0.0), (100.0), (1000), (-2.50) ON CONFLICT DO NOTHING RETURNING n;
INSERT INTO t (id, n) VALUES (50, 1.0) ON CONFLICT (n) DO UPDATE SET n = excluded.n RETURNING *;
CREATE UNIQUE INDEX ON t (m);
ALTER TABLE t ALTER s TYPE numeric USING s::numeric;
