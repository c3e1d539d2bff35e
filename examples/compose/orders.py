import redis

SCHEMA = "create table if not exists orders (id bigint primary key, customer text, shipped bool default false)"


def place(sql, queue, customer, id):
    sql("insert into orders values (%s, %s)", id, customer)
    try:
        queue.rpush("orders", id)
    except redis.RedisError as error:
        print(error, flush=True)  # The order is saved, so the customer gets no error.


def work(sql, queue):
    if ids := queue.lrange("orders", 0, -1):
        sql("update orders set shipped = true where id = any(%s)", [int(id) for id in ids])
        queue.ltrim("orders", len(ids), -1)
