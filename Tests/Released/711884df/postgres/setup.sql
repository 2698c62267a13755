CREATE SEQUENCE tickets START 100 INCREMENT 5;
CREATE SEQUENCE unused AS integer START 7;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE people (id serial PRIMARY KEY, name text NOT NULL CHECK (length(trim(name)) > 0), mail varchar(20) CHECK (mail ILIKE '%@%'), folded text GENERATED ALWAYS AS (lower(name)) STORED, born date CHECK (born >= '1900-01-01'), is_active boolean NOT NULL DEFAULT true);
CREATE UNIQUE INDEX people_name ON people (lower(name));
CREATE UNIQUE INDEX people_mail ON people (mail) WHERE is_active;
CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, person integer REFERENCES people ON DELETE CASCADE, ticket bigint DEFAULT nextval('tickets'), amount integer DEFAULT 2 + 1 CONSTRAINT few CHECK (amount <= 50), price numeric(8,2) DEFAULT 1.5 CHECK (price BETWEEN 0 AND 99.5), doubled integer GENERATED ALWAYS AS (amount * 2) STORED, state text DEFAULT 'new' CHECK (state IN ('new', 'paid')), at timestamptz DEFAULT '2020-01-01 12:00+02', due timestamptz DEFAULT now() + interval '1 day', token uuid DEFAULT gen_random_uuid(), tags text[] DEFAULT '{a,b}', doc jsonb DEFAULT '{"k": 1.50}');
CREATE INDEX orders_large ON orders ((amount + 1) DESC) WHERE price > 9;
COMMENT ON COLUMN orders.price IS 'In euros';
INSERT INTO people (name, mail, born) VALUES ('Ann', 'ann@x', '1990-05-01'), ('Élodie', 'e@x', NULL), ('Zoë', NULL, '2000-02-29');
INSERT INTO orders (person, amount, price, state) VALUES (1, 6, 9.5, 'paid'), (1, 10, 10, 'new'), (2, 50, 0.05, 'paid');
INSERT INTO orders (person) VALUES (3);
ALTER TABLE orders RENAME amount TO quantity;
CREATE VIEW everyone AS SELECT * FROM people;
CREATE VIEW totals (person, name, total) AS SELECT p.id, name, sum(quantity * price) FROM people p JOIN orders o ON person = p.id GROUP BY p.id;
CREATE VIEW ranked AS WITH t AS (SELECT * FROM totals) SELECT upper(name), rank() OVER (ORDER BY total DESC) FROM t;
CREATE VIEW recent AS SELECT id, at, doc ->> 'k' AS k, tags[2] FROM orders WHERE at > '2019-06-01' AND EXISTS (SELECT FROM people WHERE people.id = person AND is_active);
COMMENT ON VIEW totals IS 'By person';
CREATE TABLE points (id integer PRIMARY KEY, z integer);
INSERT INTO points VALUES (1, 2);
CREATE VIEW scaled (id, z, total) AS SELECT points.*, z * 10 FROM points;
-- A table without a key, with a serial column as pg_dump writes it.
CREATE TABLE readings (id integer NOT NULL, level integer CHECK (level <= 50), old text);
CREATE SEQUENCE readings_id_seq AS integer OWNED BY readings.id;
ALTER TABLE readings ALTER id SET DEFAULT nextval('readings_id_seq'::regclass), DROP old;
INSERT INTO readings (level) VALUES (9), (10);
ALTER TABLE readings ADD unit text NOT NULL DEFAULT 'cm';
-- An extension, enumeration columns, expressions that SQLite lacks, spelling indexes and suspended foreign keys
CREATE EXTENSION "uuid-ossp";
CREATE TABLE visits (id integer PRIMARY KEY, person integer REFERENCES people, mood mood DEFAULT 'glad', at timestamptz, fee numeric UNIQUE, origin inet, code text CHECK (code ~ '^[a-zé]+$'), title text GENERATED ALWAYS AS (initcap(code)) STORED, token uuid DEFAULT uuid_generate_v4());
CREATE INDEX visits_at ON visits (at);
CREATE INDEX visits_origin ON visits (origin);
ALTER TYPE mood ADD VALUE 'tired' BEFORE 'glad';
INSERT INTO visits (id, mood, at, fee, origin, code) VALUES (1, 'glad', '2020-01-01 12:00+02', 10.00, '192.0.2.1', 'été'), (2, 'sad', '2021-01-01 00:00+00', 9.5, '2001:db8::1', 'b'), (3, 'tired', NULL, NULL, NULL, NULL);
ALTER TABLE visits DISABLE TRIGGER ALL;
-- A column that the view `scaled` must not gain
ALTER TABLE points ADD later integer DEFAULT 3;
