# A cell of three replicas on one machine, to try it.  It survives the loss of a container, but not
# of the machine.
#
#     for replica in a1 a2 a3; do docker compose run --rm "$replica" init; done   # Only once.
#     docker compose up --detach
#     docker compose exec a1 lockctl health

x-replica: &replica
  image: lockd
  restart: unless-stopped
  stop_grace_period: 1m
  environment:
    LOCKD_PEERS: 1=a1:7500 2=a2:7500 3=a3:7500
  mem_limit: 1g
  # One address for clients: the name `lockd` resolves to all running replicas.
  networks:
    default:
      aliases: [lockd]

services:
  a1:
    <<: *replica
    hostname: a1
    volumes: ["a1:/var/lib/lockd"]
  a2:
    <<: *replica
    hostname: a2
    volumes: ["a2:/var/lib/lockd"]
  a3:
    <<: *replica
    hostname: a3
    volumes: ["a3:/var/lib/lockd"]

volumes:
  a1:
  a2:
  a3:
