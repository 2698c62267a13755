SELECT * FROM people;
SELECT * FROM orders;
SELECT * FROM readings;
SELECT * FROM everyone;
SELECT * FROM totals;
SELECT * FROM ranked;
SELECT * FROM recent;
SELECT * FROM scaled;
-- Queries that an index could serve
SELECT id FROM people WHERE lower(name) = 'élodie';
SELECT id FROM people WHERE folded = 'élodie';
SELECT id FROM people WHERE mail = 'e@x' AND is_active;
SELECT id FROM orders WHERE quantity + 1 = 11 AND price > 9;
-- The catalogue
SELECT table_name, column_name, data_type, column_default, is_nullable, is_identity, generation_expression FROM information_schema.columns WHERE table_name IN ('people', 'orders', 'readings', 'totals');
SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid IN ('people'::regclass, 'orders'::regclass, 'readings'::regclass);
SELECT indexdef FROM pg_indexes WHERE tablename IN ('people', 'orders');
SELECT sequencename, data_type, start_value, increment_by FROM pg_sequences;
SELECT pg_get_serial_sequence('readings', 'id'), obj_description('totals'::regclass), col_description('orders'::regclass, 5);
SELECT enumlabel, rank() OVER (ORDER BY enumsortorder) FROM pg_enum;
-- Defaults, generated columns and sequences. A copied database may take new ranges, so a value need only be unused.
INSERT INTO people (name) VALUES ('ÖMER') RETURNING id > 3, folded, is_active;
INSERT INTO orders DEFAULT VALUES RETURNING id > 4, ticket > 115, quantity, price, doubled, state, at, due - now(), length(token::text), tags, doc;
INSERT INTO readings (level) VALUES (6) RETURNING id > 2, unit;
SELECT nextval('unused') >= 7;
SELECT max(n) - min(n) FROM (SELECT nextval('tickets') AS n FROM generate_series(1, 2)) AS drawn;
UPDATE orders SET quantity = 7, price = 99.5 WHERE id = 1 RETURNING doubled;
UPDATE people SET name = name || 's' RETURNING folded;
-- Constraints and dependencies
INSERT INTO people (name) VALUES ('ANN');
INSERT INTO people (name) VALUES ('  ');
INSERT INTO people (name, mail) VALUES ('Bo', 'bo');
INSERT INTO people (name, mail) VALUES ('Bo', 'ann@x');
INSERT INTO people (name, mail, is_active) VALUES ('Bo', 'ann@x', false);
INSERT INTO people (name, born) VALUES ('Bo', '1899-12-31');
INSERT INTO orders (id) VALUES (99);
UPDATE orders SET quantity = 100;
UPDATE orders SET price = 100;
UPDATE orders SET state = 'lost';
UPDATE orders SET person = 99;
UPDATE readings SET level = 100;
DELETE FROM people WHERE id = 1; SELECT id FROM orders;
DROP VIEW totals;
ALTER TABLE points DROP z;
-- An extension, enumeration columns, expressions that SQLite lacks, spelling indexes and suspended foreign keys
SELECT extname FROM pg_extension;
SELECT id, mood, rank() OVER (ORDER BY mood), at, fee, origin, title FROM visits;
SELECT id FROM visits WHERE at < '2020-01-01 10:01+00';
SELECT id FROM visits WHERE fee = 10;
SELECT id FROM visits WHERE origin = '2001:db8:0::1';
INSERT INTO visits (id, person, code) VALUES (4, 99, 'école') RETURNING mood, title, length(token::text);
INSERT INTO visits (id, mood) VALUES (4, 'angry');
INSERT INTO visits (id, fee) VALUES (4, 10);
INSERT INTO visits (id, code) VALUES (4, '4');
INSERT INTO people (name) VALUES ('élodie');
DROP TYPE mood;
