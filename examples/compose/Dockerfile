FROM debian:trixie-slim AS base
RUN apt-get update && echo 'APT::Install-Recommends 0; APT::Get::Assume-Yes 1;' >/etc/apt/apt.conf

FROM base AS nginx
RUN apt-get install nginx
CMD ["nginx", "-g", "daemon off;"]

FROM base AS redis
RUN apt-get install redis-server
CMD ["redis-server", "--protected-mode", "no", "--save", ""]

FROM base AS db
RUN apt-get install postgresql && rm -r /var/lib/postgresql/*
ENV PATH=/usr/lib/postgresql/17/bin:$PATH PGDATA=/var/lib/postgresql/data
USER postgres
STOPSIGNAL SIGINT
CMD [ -d $PGDATA ] || { echo $PASSWORD >/dev/shm/password && initdb --pwfile /dev/shm/password && \
    echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf && sync $PGDATA/pg_hba.conf; } && exec postgres -h '*'

FROM base AS app
RUN apt-get install python3 python3-psycopg2 python3-redis
WORKDIR /app
COPY *.py ./
