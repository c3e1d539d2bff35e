create table seats (seat int, buyer int);
create table charges (account int, order_id int, amount int);
