CREATE TABLE t (id int PRIMARY KEY, spare int, z int, at timestamptz); CREATE TABLE u (id int PRIMARY KEY, name text, n int)
INSERT INTO t VALUES (1, 0, 2, '2024-01-01 03:00+00'), (2, 0, 3, '2024-01-01 06:00+00'); INSERT INTO u VALUES (1, 'a', 2), (3, 'b', 9)
CREATE VIEW starred (id, name, n, total) AS SELECT u.*, n * 10 FROM u; CREATE VIEW whole AS TABLE u; CREATE VIEW tight AS SELECT*FROM whole
CREATE VIEW joined AS SELECT z, name FROM t NATURAL JOIN u; CREATE VIEW merged AS SELECT id, z, name FROM t FULL JOIN u USING (id)
CREATE VIEW outer_name AS SELECT id FROM t WHERE EXISTS (SELECT FROM u WHERE n = z)
CREATE VIEW by_alias AS SELECT n % 2 AS parity, count(*) FROM ONLY (u) GROUP BY parity
CREATE VIEW renamed AS SELECT a, c FROM t AS x (a, b, c); CREATE VIEW by_key AS SELECT u.id, name, count(z) FROM u, t GROUP BY u.id
CREATE VIEW twice (a, b, c, d, e, f) AS SELECT * FROM (SELECT * FROM u, u v) s; CREATE VIEW documents AS SELECT to_jsonb(u) AS j FROM u
CREATE VIEW one_name AS SELECT j.z, j.name FROM (t JOIN u USING (id)) j
SET TimeZone = 'America/New_York'; SET DateStyle = 'ISO, DMY'
CREATE VIEW recent AS SELECT id, 'é' AS e, date '01/02/2024' AS day FROM t WHERE at > '2024-01-01'
RESET TimeZone; RESET DateStyle
ALTER TABLE u ADD z int DEFAULT 4, ADD parity int DEFAULT 7; ALTER TABLE t ADD name text DEFAULT 'new', ADD c int; ALTER TABLE t DROP spare
CREATE OR REPLACE VIEW whole AS SELECT id, name, n, parity FROM u
TABLE starred ORDER BY 1; TABLE tight ORDER BY 1; TABLE twice ORDER BY 1, 4; TABLE documents ORDER BY 1
TABLE joined; TABLE merged ORDER BY 1; TABLE one_name
TABLE outer_name; TABLE by_alias ORDER BY 1; TABLE renamed ORDER BY 1; TABLE by_key ORDER BY 1
TABLE recent
ALTER TABLE u ALTER z TYPE bigint
ALTER TABLE u ALTER n TYPE bigint
ALTER TABLE t DROP z
CREATE SEQUENCE s; CREATE TABLE moved (id int NOT NULL, n text); ALTER SEQUENCE s OWNED BY moved.id
ALTER TABLE moved ALTER id SET DEFAULT nextval('s') + 100, ADD PRIMARY KEY (id); INSERT INTO moved (n) VALUES ('a') RETURNING id
CREATE VIEW a_grouped AS SELECT id, n FROM moved GROUP BY id; CREATE VIEW a_named AS SELECT nextval('s') WHERE false
DROP SEQUENCE s
ALTER TABLE moved DROP CONSTRAINT moved_pkey
CREATE TABLE counted (id serial, n int); INSERT INTO counted (n) VALUES (1), (2); DELETE FROM counted
ALTER TABLE counted ALTER id SET DEFAULT nextval('counted_id_seq') * 2
INSERT INTO counted (n) VALUES (3) RETURNING id
ALTER TABLE counted DROP id; SELECT to_regclass('counted_id_seq')
CREATE TABLE q (id int PRIMARY KEY, a int CHECK (a <= 50), b int, c int, CHECK (b < c)); INSERT INTO q VALUES (0, 7, 1, 2)
CREATE UNIQUE INDEX q_large ON q (b) WHERE a > 10; COMMENT ON CONSTRAINT q_a_check ON q IS 'small'; ALTER TABLE q RENAME a TO amount
ALTER TABLE q ALTER amount TYPE numeric
INSERT INTO q VALUES (1, 100)
INSERT INTO q VALUES (2, 6, 1), (3, 20, 1)
INSERT INTO q VALUES (4, 30, 1)
ALTER TABLE q ALTER amount TYPE text
ALTER TABLE q ALTER amount TYPE int USING amount * 10
ALTER TABLE q ADD CHECK (b <> 'x'), ALTER b TYPE text, ALTER c TYPE text
INSERT INTO q VALUES (5, 1, '10', '9')
ALTER TABLE q ALTER b TYPE json USING b::json, DROP CONSTRAINT q_check, DROP CONSTRAINT q_b_check
SELECT conname, pg_get_constraintdef(oid), obj_description(oid) FROM pg_constraint WHERE conrelid = 'q'::regclass ORDER BY 1
SELECT pg_get_indexdef('q_large'::regclass)
CREATE TABLE g (a int REFERENCES q, b int, half int GENERATED ALWAYS AS (b / 2) STORED)
ALTER TABLE g ALTER b TYPE numeric
ALTER TABLE g ALTER a TYPE text
ALTER TABLE g ADD quarter int GENERATED ALWAYS AS (half / 2) STORED
CREATE TYPE mood AS ENUM ('ok'); CREATE VIEW moods AS SELECT 'ok'::mood AS m FROM u
CREATE TYPE temper AS ENUM ('ok'); CREATE TABLE known (m mood PRIMARY KEY); CREATE TABLE felt (m mood REFERENCES known)
ALTER TABLE felt ALTER m TYPE temper USING m::text::temper
CREATE TABLE spans (since timestamptz, until date); INSERT INTO spans VALUES ('2020-01-01 09:00', '2020-01-01')
CREATE VIEW covering AS SELECT to_jsonb(spans) AS doc FROM spans WHERE '2020-01-01 10:00' BETWEEN since AND until ORDER BY doc
ALTER TABLE spans ADD doc int DEFAULT 1; TABLE covering
CREATE TABLE brief (id serial, n int); ALTER TABLE brief ALTER id DROP DEFAULT, DROP id; SELECT to_regclass('brief_id_seq')
