BEGIN TRANSACTION;
CREATE TABLE deposits (outpoint TEXT PRIMARY KEY, customer TEXT, sat INTEGER, in_review INTEGER);
INSERT INTO "deposits" VALUES('f35200a076cb922b246668ec0dcf16f88d11396505a6310142465bbb322f2f8a:0','ann',1000000,0);
INSERT INTO "deposits" VALUES('088833faf3a75a64fc494351db8dd27718732b28eb4c09619b7a31659662c21e:0','miner',5000000000,0);
INSERT INTO "deposits" VALUES('1dc01ce234f8d9f31bcdedbaf5c7e82621d19f214ff4176dcf382688e927841b:0','ben',500000,0);
CREATE TABLE feed (id INTEGER PRIMARY KEY, cursor INTEGER);
INSERT INTO "feed" VALUES(1,4);
CREATE TABLE withdrawals (id TEXT PRIMARY KEY, customer TEXT, address TEXT, sat INTEGER);
INSERT INTO "withdrawals" VALUES('w1','ann','bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080',250000);
CREATE VIEW movements AS
    SELECT customer, sat FROM deposits WHERE NOT in_review UNION ALL SELECT customer, -sat FROM withdrawals;
COMMIT;
