CREATE TABLE p (id int PRIMARY KEY, email text CHECK (email ~* '^[^@]+@[a-z.]+$'), k text GENERATED ALWAYS AS (lower(email)) STORED)
CREATE UNIQUE INDEX p_email ON p (lower(email)); INSERT INTO p VALUES (1, 'Élodie@x.fr')
SELECT id FROM p WHERE k = lower('Élodie@x.fr'); SELECT id FROM p WHERE lower(email) = 'élodie@x.fr'
INSERT INTO p VALUES (2, 'élodie@X.fr')
INSERT INTO p VALUES (2, 'élodie@X.fr') ON CONFLICT DO NOTHING
INSERT INTO p VALUES (2, 'nobody')
ALTER TABLE p RENAME email TO "E-mail"; UPDATE p SET "E-mail" = 'Ñ@x.es' WHERE lower("E-mail") = 'élodie@x.fr' RETURNING k
CREATE TABLE n (id int PRIMARY KEY, a int, sq int NOT NULL GENERATED ALWAYS AS (a * a) STORED); INSERT INTO n VALUES (1, 0), (2, 4)
INSERT INTO n VALUES (3, 100000)
UPDATE n SET a = 100000
INSERT INTO n VALUES (3, NULL)
CREATE INDEX ON n ((8 / a))
ALTER TABLE n ADD CHECK (8 / a > 0)
ALTER TABLE n ADD inverse int GENERATED ALWAYS AS (8 / a) STORED
ALTER TABLE n ADD other int NOT NULL GENERATED ALWAYS AS (nullif(a + 1, 1)) STORED
CREATE INDEX n_partial ON n ((8 / a)) WHERE id + 1 > 2; INSERT INTO n VALUES (0, 0)
INSERT INTO n VALUES (3, 0)
DROP INDEX n_partial; INSERT INTO n VALUES (3, 0); ALTER TABLE n ALTER sq TYPE bigint; TABLE n ORDER BY id
CREATE TABLE o (price numeric(10,2) CHECK (price > 0), qty int, total numeric GENERATED ALWAYS AS (price * qty) STORED, third numeric(5,1) GENERATED ALWAYS AS (price / 3) STORED)
INSERT INTO o VALUES (1.10, 3), ('NaN', 1) RETURNING *
INSERT INTO o VALUES (99999, 1)
CREATE TABLE w (a int CHECK (a + 1 > 0), x numeric CHECK (x < 1.00000000000000000002)); CREATE UNIQUE INDEX ON w ((x + 0))
INSERT INTO w VALUES (2147483647)
ALTER TABLE w ALTER a TYPE bigint; INSERT INTO w VALUES (2147483647, 1.00000000000000000001), (1, 1.0)
INSERT INTO w VALUES (1, 1.00)
SELECT a FROM w WHERE x + 0 = 1
CREATE TABLE d (id int PRIMARY KEY, data jsonb CHECK (jsonb_typeof(data) = 'object'), tags text[] CHECK (tags[1] <> '' AND cardinality(tags) < 3))
CREATE INDEX d_k ON d ((data ->> 'k')); CREATE INDEX d_n ON d (((data ->> 'n')::int))
INSERT INTO d VALUES (1, '{"k": "it''s", "n": 5}', '{a}'), (2, '{}', NULL)
INSERT INTO d VALUES (3, '{"n": "five"}')
INSERT INTO d VALUES (3, '[]')
INSERT INTO d VALUES (3, '{}', '{""}')
SELECT id FROM d WHERE data ->> 'k' = 'it''s'; SELECT id FROM d WHERE 5 = (data ->> 'n')::int OR id = 2 ORDER BY 1
SELECT pg_get_indexdef('d_k'::regclass), pg_get_indexdef('d_n'::regclass)
SET TimeZone = 'Asia/Tokyo'
CREATE TABLE e (at timestamptz CHECK (at > '2024-01-01'), local timestamp, day date GENERATED ALWAYS AS ((at AT TIME ZONE 'UTC')::date) STORED, year int GENERATED ALWAYS AS (extract(year FROM local)) STORED)
RESET TimeZone; CREATE INDEX ON e (date(local)); INSERT INTO e VALUES ('2023-12-31 16:00+00', '2020-02-02'), ('10000-01-01', NULL) RETURNING *
INSERT INTO e VALUES ('2023-12-31 14:00+00')
CREATE TABLE c (code char(4) CHECK (code IN ('a', 'b ')), r real CHECK (r <> 0.1::real), label varchar(3) GENERATED ALWAYS AS (CASE WHEN r > 1 THEN 'large' ELSE upper(code) END) STORED)
INSERT INTO c VALUES ('b', 0.5) RETURNING *
INSERT INTO c VALUES ('a', 0.1)
INSERT INTO c VALUES ('a', 2)
CREATE TABLE casts (s text CHECK (s::varchar(3) <> '123'), a int CHECK (a::numeric(2) > 0), head text GENERATED ALWAYS AS (s::varchar(2)) STORED, normal text GENERATED ALWAYS AS (s::jsonb::text) STORED)
INSERT INTO casts VALUES ('[1,2]', 1) RETURNING *
INSERT INTO casts VALUES ('1234', 1)
INSERT INTO casts VALUES ('1', 1000)
CREATE TABLE mixed (r real, n numeric, listed bool GENERATED ALWAYS AS (r IN (n, 0.1)) STORED, unlisted bool GENERATED ALWAYS AS (r NOT IN (n, 0.1, 2)) STORED, kept real GENERATED ALWAYS AS (nullif(r, 0.1)) STORED)
INSERT INTO mixed VALUES (0.1, 1), (1, 1), (3, 1) RETURNING *
ALTER TABLE e ADD CONSTRAINT open CHECK (local::date <> ALL (ARRAY['2020-1-1']::date[])); SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'open'
CREATE TABLE up (id int PRIMARY KEY, s text, k int, j jsonb, a bool, b bool, c bool); INSERT INTO up VALUES (1, 'É', 1, '{"x": "y"}', true, false, false)
CREATE UNIQUE INDEX ON up (lower(s)) WHERE k IS NOT NULL; INSERT INTO up VALUES (2, 'é', 2) ON CONFLICT (lower(s)) WHERE k > 0 DO NOTHING
CREATE UNIQUE INDEX ON up (lower(s)) WHERE k IS NOT NULL; INSERT INTO up VALUES (2, 'é', 2) ON CONFLICT (lower(s)) WHERE k IS NOT NULL DO UPDATE SET s = 'e' RETURNING id
CREATE UNIQUE INDEX ON up (k) WHERE j ->> 'x' = 'y'; INSERT INTO up VALUES (2, 'f', 1, '{"x": "y"}') ON CONFLICT (k) WHERE j ->> 'x' = 'y' DO UPDATE SET s = 'f' RETURNING id
CREATE UNIQUE INDEX ON up (k) WHERE (a OR b) AND c; CREATE UNIQUE INDEX ON up (k) WHERE a OR (b AND c)
INSERT INTO up (id, k, a, c) VALUES (2, 1, true, false) ON CONFLICT (k) WHERE a OR (b AND c) DO UPDATE SET s = 'g' RETURNING id
INSERT INTO up (id, k, a, c) VALUES (2, 1, true, false) ON CONFLICT (k) WHERE (a OR b) AND c DO UPDATE SET s = 'h' RETURNING id
