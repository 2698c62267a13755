CREATE EXTENSION IF NOT EXISTS plpgsql WITH SCHEMA pg_catalog; CREATE EXTENSION pgcrypto; CREATE EXTENSION IF NOT EXISTS "uuid-ossp" WITH SCHEMA public
CREATE EXTENSION pgcrypto
COMMENT ON EXTENSION pgcrypto IS 'keys'; SELECT extname, extversion, extnamespace::regnamespace, obj_description(oid, 'pg_extension') FROM pg_extension ORDER BY 1
CREATE TABLE keyed (id uuid PRIMARY KEY DEFAULT public.uuid_generate_v4(), other uuid DEFAULT public.gen_random_uuid()); INSERT INTO keyed DEFAULT VALUES RETURNING id <> other
DROP EXTENSION "uuid-ossp"
ALTER TABLE keyed DROP other; DROP EXTENSION IF EXISTS pgcrypto, hstore CASCADE; SELECT installed_version FROM pg_available_extensions WHERE name = 'pgcrypto'
SELECT tablename FROM pg_tables WHERE schemaname = 'public'
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy', '10', ''); CREATE TYPE "Size" AS ENUM ('small', 'large')
CREATE TABLE people (id int PRIMARY KEY, m mood DEFAULT 'ok' CHECK (m <> ''), past public.mood[], s "Size" CHECK (s IN ('small', 'large')), t text); CREATE INDEX ON people (m)
INSERT INTO people VALUES (1, 'happy', '{sad,ok}', 'large', 'ok'), (2, 'sad', '{happy}', 'small', 'happy'), (3, DEFAULT, ARRAY['10']::mood[], NULL, 'sad'), (4, NULL, NULL, NULL, NULL), (5, 'sad', '{}', NULL, NULL) RETURNING *
INSERT INTO people (id, m) VALUES (6, 'angry')
INSERT INTO people (id, m) VALUES (6, 'ok'::text)
INSERT INTO people (id, m) VALUES (6, '')
SELECT id FROM people ORDER BY m, id; SELECT id FROM people ORDER BY m::text DESC, id; SELECT id FROM people ORDER BY past; SELECT m::text AS label FROM people ORDER BY m
SELECT min(m), max(m), count(DISTINCT m), array_agg(DISTINCT m), string_agg(m::text, ',' ORDER BY m DESC), max(past) FROM people
SELECT m, m = 'ok', count(*) FROM people GROUP BY m ORDER BY 1; SELECT DISTINCT m FROM people ORDER BY m; SELECT DISTINCT ON (m) m, id FROM people ORDER BY m, id
SELECT m > 'sad', m BETWEEN 'ok' AND 'happy', m IN ('ok', 'sad'), m <> ALL (past), m > ANY (past), m IS DISTINCT FROM 'ok', (m, id) < ('ok', 9), past @> '{ok}' FROM people ORDER BY id
SELECT greatest(m, 'ok'), nullif(m, 'ok') < 'happy', coalesce(m, 'ok'), CASE m WHEN 'ok' THEN 1 END, m || '!', pg_typeof(m), pg_typeof(s), rank() OVER (ORDER BY m), max(m) OVER (ORDER BY id) FROM people ORDER BY id
SELECT id FROM people WHERE m IN (SELECT unnest(past) FROM people WHERE id = 1) AND m = ANY ('{sad,ok}') AND m < ALL (SELECT 'happy'::mood) ORDER BY id
SELECT m, b.id FROM people a JOIN people b USING (m) WHERE a.id < 3 ORDER BY 1, 2; SELECT m FROM people UNION SELECT '10' ORDER BY 1; SELECT ARRAY(SELECT m FROM people ORDER BY m)
SELECT to_json(p), p::text FROM people p ORDER BY ROW(m, id)
SELECT enum_range(NULL::mood), enum_first(NULL::mood), enum_last(NULL::"Size"), enum_range('ok'::mood, NULL), enum_range('happy'::mood, 'sad')
SELECT m = s FROM people
SELECT m = t FROM people
CREATE VIEW glad AS SELECT id, m FROM people WHERE m >= 'ok'; PREPARE below (mood) AS SELECT id FROM people WHERE m < $1 ORDER BY id; EXECUTE below ('ok')
ALTER TYPE mood ADD VALUE 'fine' AFTER 'ok'; ALTER TYPE mood ADD VALUE 'awful' BEFORE 'sad'; ALTER TYPE mood ADD VALUE IF NOT EXISTS 'ok'
ALTER TYPE mood ADD VALUE 'ok'
ALTER TYPE mood ADD VALUE 'x' AFTER 'y'
UPDATE people SET m = 'fine' WHERE id = 4; SELECT * FROM glad ORDER BY m; EXECUTE below ('fine')
ALTER TABLE people ALTER t TYPE mood USING t::mood, ADD n "Size" NOT NULL DEFAULT 'small'; SELECT t, n FROM people ORDER BY t
SELECT column_name, data_type, udt_schema, udt_name, column_default FROM information_schema.columns WHERE table_name = 'people' ORDER BY ordinal_position
SELECT format_type(atttypid, atttypmod), attlen FROM pg_attribute WHERE attrelid = 'people'::regclass AND attnum > 0 ORDER BY attnum
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'people'::regclass ORDER BY conname
DROP TYPE "Size"
ALTER TABLE people DROP s; ALTER TABLE people ALTER n DROP DEFAULT; ALTER TABLE people ALTER n TYPE text; CREATE VIEW sized AS SELECT 'small'::"Size" < 'large' AS b
DROP TYPE "Size"
DROP VIEW sized; DROP TYPE "Size"
CREATE TABLE users (id serial PRIMARY KEY, email text, n int DEFAULT 0, deleted date, m mood DEFAULT 'ok'); CREATE UNIQUE INDEX sad_users ON users (email) WHERE m IN ('sad', 'awful'); CREATE UNIQUE INDEX live_users ON users (email) WHERE deleted IS NULL
INSERT INTO users (email, deleted) VALUES ('a', '2020-01-01'), ('a', NULL), ('b', '2020-01-01'), ('c', NULL)
INSERT INTO users (email, n) VALUES ('a', 1), ('b', 2), ('c', 3) ON CONFLICT (email) WHERE deleted IS NULL DO UPDATE SET n = users.n + excluded.n RETURNING id, n, xmax = 0
INSERT INTO users AS u (email, deleted) VALUES ('a', '2021-01-01'), ('a', '2021-01-01'), ('a', NULL), ('c', NULL) ON CONFLICT (email) WHERE u.deleted IS NULL AND n > 5 DO UPDATE SET n = 9 WHERE u.n = 3 RETURNING id, n
INSERT INTO users VALUES (50, 'a'), (51, 'a') ON CONFLICT (email) WHERE deleted IS NULL DO UPDATE SET n = 1
INSERT INTO users VALUES (52, 'a') ON CONFLICT (email) DO UPDATE SET n = 1
INSERT INTO users VALUES (53, 'a') ON CONFLICT (email) WHERE m IN ('sad', 'awful') DO UPDATE SET n = 1
INSERT INTO users VALUES (54, 'a') ON CONFLICT (email) WHERE m IN ('sad', 'awful') DO NOTHING
INSERT INTO users VALUES (55, 'a') ON CONFLICT (email) WHERE deleted IS NULL DO NOTHING; SELECT * FROM users ORDER BY id
CREATE TABLE tags (name varchar(9), active bool DEFAULT true, n int); CREATE UNIQUE INDEX ON tags (lower(name)) WHERE active; INSERT INTO tags VALUES ('Red', true, 0), ('Blue', false, 0); ALTER TABLE tags RENAME name TO label
INSERT INTO tags (label, n) VALUES ('RED', 1), ('BLUE', 2) ON CONFLICT (lower(label)) WHERE active = true DO UPDATE SET n = excluded.n; SELECT * FROM tags ORDER BY n
INSERT INTO tags VALUES ('reD')
CREATE TABLE parents (id int PRIMARY KEY, "Day" date, flag bool, price numeric(5,2) CONSTRAINT positive CHECK (price > 0), UNIQUE ("Day", flag, price)); INSERT INTO parents VALUES (1, '2020-02-03', true, 1.5), (2, NULL, true, 1)
CREATE TABLE children (a text, b int CONSTRAINT positive CHECK (b > 0), p int REFERENCES parents DEFERRABLE, q int REFERENCES parents ON DELETE CASCADE, PRIMARY KEY (b, a)); INSERT INTO children VALUES ('x', 1, 1, 2)
INSERT INTO parents (id) VALUES (3), (1), (4)
INSERT INTO children SELECT 'x', n FROM generate_series(3, 1, -1) n
INSERT INTO parents VALUES (3, '2020-02-03', true, 1.5)
INSERT INTO children VALUES ('y', 1, 9)
DELETE FROM parents WHERE id = 1
BEGIN; SET CONSTRAINTS ALL DEFERRED; DELETE FROM parents WHERE id = 1; COMMIT
INSERT INTO children VALUES ('y', 0)
UPDATE parents SET price = 0
ALTER TABLE parents ADD UNIQUE (flag)
ALTER TABLE parents ADD CHECK (id > 1)
ALTER TABLE tags ADD FOREIGN KEY (n) REFERENCES parents
ALTER TABLE parents ADD CHECK (id > 0) NOT VALID
BEGIN; ALTER TABLE children DISABLE TRIGGER ALL; INSERT INTO children VALUES ('y', 1, 9); ROLLBACK; INSERT INTO children VALUES ('y', 1, 9)
ALTER TABLE children DISABLE TRIGGER ALL; ALTER TABLE parents DISABLE TRIGGER USER
DELETE FROM parents WHERE id = 1
ALTER TABLE parents DISABLE TRIGGER ALL; DELETE FROM parents; INSERT INTO children VALUES ('y', 1, 9); INSERT INTO parents (id) VALUES (1), (2), (9)
ALTER TABLE parents ENABLE TRIGGER ALL; ALTER TABLE children ENABLE TRIGGER ALL; SELECT * FROM children ORDER BY a
INSERT INTO children VALUES ('z', 1, 8)
SELECT t, EXISTS (SELECT FROM pg_proc WHERE proname = 'lower' AND proargtypes = ARRAY[t]::oidvector), EXISTS (SELECT FROM pg_proc JOIN pg_cast ON ARRAY[casttarget]::oidvector = proargtypes WHERE proname = 'lower' AND castsource = t) FROM unnest('{text,varchar(9),bpchar,int,uuid,date,mood}'::regtype[]) t
SELECT hashtext(t), hashtextextended(t, 0), hashtextextended(t, -7000000000) FROM (SELECT left('a lock for the café, and more', n) FROM generate_series(0, 26) n) texts (t)
