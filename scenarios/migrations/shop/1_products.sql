-- migrate:up
CREATE TABLE products (
    id bigserial PRIMARY KEY,
    name text NOT NULL UNIQUE CHECK (name ~ '^[a-z]'),
    stock integer NOT NULL DEFAULT 100
);
CREATE TABLE orders (
    id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    product bigint NOT NULL REFERENCES products,
    placed timestamptz NOT NULL DEFAULT now()
);
INSERT INTO products (name) VALUES ('tea'), ('coffee');

-- migrate:down
DROP TABLE orders, products;
