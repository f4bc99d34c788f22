/* SPDX-License-Identifier: Apache-2.0
 *
 * habits.c -- the commands and options of similar tools, and what does the same here.
 *
 * They are those of etcdctl, consul, zkCli, redis-cli, kubectl, flock, ls and rm.
 */
#include "tools/lockctl/cli/commands.h"

#include "libclient/shared/nearest.h"

#include <string.h>
#include <strings.h>

#define USE_EPHEMERAL "lockctl open --ephemeral keeps a node for as long as the lease lasts"
#define READS_DIRECTORY "lockctl ls -r lists a directory, and lockctl export copies it"
#define COPIES_DIRECTORY "lockctl export SOURCE - | lockctl import - DEST copies a directory"
#define GETS_CONTENT "lockctl get prints nothing but the content"
#define IS_EXCLUSIVE "a lock is exclusive unless -s is given"
#define IS_RELEASED "a lock is released when CMD ends or, without CMD, when lockctl exits"
#define LISTS_ALL "lockctl ls lists all names"

/* In any case of letters.  `advice` is for those that no command replaces. */
static const struct {
    const char *word, *here, *advice;
} commands_elsewhere[] = {
    {"addauth", "the option --credential", NULL},
    {"adopt", "lockd adopt", NULL},
    {"alarm", "health", NULL},
    {"auth", "acl, credential or whoami", NULL},
    {"campaign", "elect", NULL},
    {"cat", "get", NULL},
    {"cluster-info", "status", NULL},
    {"compact", NULL, "the cell does that automatically"},
    {"compaction", NULL, "the cell does that automatically"},
    {"config", "settings, or member for the replicas", NULL},
    {"copy", "cp", NULL},
    {"defrag", NULL, "the cell does that automatically"},
    {"del", "rm", NULL},
    {"delete", "rm", NULL},
    {"delquota", "quota --remove NAME", NULL},
    {"deleteall", "rm -r", NULL},
    {"describe", "stat", NULL},
    {"endpoint", "health or status", NULL},
    {"exists", "stat", NULL},
    {"expire", "put --ttl D", NULL},
    {"find", "ls -r", NULL},
    {"flock", "lock", NULL},
    {"force-leave", "member remove ID", NULL},
    {"getacl", "acl get", NULL},
    {"info", "status", NULL},
    {"init", "lockd init", NULL},
    {"join", "member add ID HOST:PORT", NULL},
    {"keys", "ls", NULL},
    {"kv", "get, put, ls or rm, without kv", NULL},
    {"leader", "observe --once NAME", NULL},
    {"lease", NULL, "lockctl put --ttl D writes a file that expires; " USE_EPHEMERAL},
    {"log", "history", NULL},
    {"listquota", "quota NAME", NULL},
    {"make-mirror", "export, and import into the other cell", NULL},
    {"members", "member list", NULL},
    {"monitor", "watch", NULL},
    {"move", "mv", NULL},
    {"move-leader", "transfer", NULL},
    {"multi", "txn", NULL},
    {"operator", "member or transfer", NULL},
    {"ping", "health", NULL},
    {"reconfig", "member", NULL},
    {"recover", "lockd recover", NULL},
    {"rename", "mv", NULL},
    {"restore", "lockd restore", NULL},
    {"rmr", "rm -r", NULL},
    {"role", "acl", NULL},
    {"session", "sessions", NULL},
    {"set", "put", NULL},
    {"setacl", "acl set", NULL},
    {"setquota", "quota --nodes N --bytes SIZE NAME", NULL},
    {"setnx", "put --if-generation 0", NULL},
    {"snapshot", "backup FILE", NULL},
    {"subscribe", "watch", NULL},
    {"sync", "import --delete", NULL},
    {"tls", "cert", NULL},
    {"touch", "put", NULL},
    {"tree", "ls -r", NULL},
    {"ttl", "put --ttl D, or stat", NULL},
    {"unlock", "lock NAME CMD, which releases the lock when CMD ends", NULL},
    {"user", "credential", NULL},
};

static const struct option_habit options_elsewhere[] = {
    {"R", NULL, COPIES_DIRECTORY, "cp"},
    {"R", "recursive", READS_DIRECTORY, NULL},
    {"a", NULL, LISTS_ALL, "ls"},
    {"all", NULL, LISTS_ALL, "ls"},
    {"cacert", "ca", NULL, NULL},
    {"cas", "if-generation", NULL, NULL},
    {"child-exit-code", NULL, "lockctl lock exits with the status of CMD", "lock"},
    {"command-timeout", "timeout", NULL, NULL},
    {"consistent", "level linearizable", NULL, NULL},
    {"detailed", NULL, "lockctl stat prints the metadata", "get"},
    {"dial-timeout", "timeout", NULL, NULL},
    {"e", NULL, IS_EXCLUSIVE, "lock"},
    {"e", NULL, USE_EPHEMERAL, "create"},
    {"exclusive", NULL, IS_EXCLUSIVE, "lock"},
    {"host", "endpoints", NULL, NULL},
    {"http-addr", "endpoints", NULL, NULL},
    {"keys-only", NULL, "lockctl ls lists names", NULL},
    {"l", NULL, "lockctl observe NAME prints the leader", "elect"},
    {"lease", "ephemeral", USE_EPHEMERAL, NULL},
    {"n", "try", NULL, NULL},
    {"nonblock", "try", NULL, NULL},
    {"prefix", "recursive", READS_DIRECTORY, NULL},
    {"print-value-only", NULL, GETS_CONTENT, "get"},
    {"r", NULL, COPIES_DIRECTORY, "cp"},
    {"raw", NULL, GETS_CONTENT, "get"},
    {"recurse", "recursive", READS_DIRECTORY, NULL},
    {"recursive", NULL, COPIES_DIRECTORY, "cp"},
    {"rev", "from", "a cell keeps only the newest content", NULL},
    {"s", NULL, "lockctl stat prints the metadata", "get"},
    {"server", "endpoints", NULL, NULL},
    {"shell", NULL, "lockctl lock uses a shell only for a line that follows -c", "lock"},
    {"stale", "level stale", NULL, NULL},
    {"token", "credential", NULL, NULL},
    {"token-file", "credential", NULL, NULL},
    {"ttl", "lease", USE_EPHEMERAL, NULL},
    {"u", NULL, IS_RELEASED, "lock"},
    {"unlock", NULL, IS_RELEASED, "lock"},
    {"user", "credential", NULL, NULL},
    {"w", "output", NULL, NULL},
    {"wait", "timeout", NULL, NULL},
    {"watch", NULL, "lockctl watch NAME prints the changes of a node", NULL},
    {"write-out", "output", NULL, NULL},
};

enum exit_code refuse_command(const struct lockctl *ctl, const char *typed)
{
    for (size_t i = 0; i < sizeof commands_elsewhere / sizeof *commands_elsewhere; i++) {
        const char *word = commands_elsewhere[i].word, *here = commands_elsewhere[i].here;
        if (strcasecmp(word, typed) == 0) {
            return here != NULL ? usage_error(ctl, "unknown command %s; did you mean %s?",
                                              word, here)
                                : usage_error(ctl, "unknown command %s; %s", word,
                                              commands_elsewhere[i].advice);
        }
    }
    struct nearest nearest = {.typed = typed};
    for (size_t i = 0; i < commands_count; i++) {
        nearest_consider(&nearest, commands[i]->name);
    }
    if (nearest.word != NULL) {
        return usage_error(ctl, "unknown command; did you mean %s?", nearest.word);
    }
    return is_word(typed) ? usage_error(ctl, "unknown command %s", typed)
                          : usage_error(ctl, "unknown command");
}

const struct option_habit *find_option_habit(const struct lockctl *ctl, const char *word,
                                             size_t size)
{
    const char *command = command_name(ctl);
    for (size_t i = 0; i < sizeof options_elsewhere / sizeof *options_elsewhere; i++) {
        const struct option_habit *h = &options_elsewhere[i];
        if (strlen(h->word) == size && memcmp(h->word, word, size) == 0 &&
            (h->command == NULL || strcmp(h->command, command) == 0)) {
            return h;
        }
    }
    return NULL;
}
