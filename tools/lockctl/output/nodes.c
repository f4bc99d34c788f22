/* SPDX-License-Identifier: Apache-2.0
 *
 * nodes.c -- prints the metadata of nodes as text.
 */
#include "tools/lockctl/lockctl.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>
#include <time.h>

enum { SECOND_MS = 1000, MINUTE_S = 60, HOUR_S = 3600, DAY_S = 86400 };

void time_text(uint64_t unix_ms, char ret_text[32])
{
    const time_t seconds = (time_t)(unix_ms / 1000);
    struct tm utc;
    if (gmtime_r(&seconds, &utc) == NULL || strftime(ret_text, 32, "%FT%TZ", &utc) == 0) {
        snprintf(ret_text, 32, "-");
    }
}

void print_row_header(void)
{
    printf("%-9s %-9s %10s %8s %10s  %-20s  %10s  %s\n", "KIND", "LIFE", "GENERATION", "SIZE",
           "REVISION", "MODIFIED", "LOCK", "NAME");
}

void print_row(const struct lockd_stat *stat, const char *name)
{
    char modified[32], token[24];
    time_text(stat->modified_ms, modified);
    snprintf(token, sizeof token, stat->lock_token > 0 ? "%llu" : "-",
             (unsigned long long)stat->lock_token);
    printf("%-9s %-9s %10llu %8llu %10llu  %-20s  %10s  %s\n", kind_text(stat->kind),
           stat->ephemeral ? "ephemeral" : "permanent", (unsigned long long)stat->generation,
           (unsigned long long)stat->size, (unsigned long long)stat->revision, modified, token,
           name);
}

void print_denied_row(enum lockd_kind kind, const char *name)
{
    printf("%-9s %-9s %10s %8s %10s  %-20s  %10s  %s\n", kind_text(kind), "denied", "-", "-",
           "-", "-", "-", name);
}

static void put_limit(uint64_t used, uint64_t limit, const char *what)
{
    printf("%llu ", (unsigned long long)used);
    if (limit != LOCKD_ANY) {
        printf("of %llu ", (unsigned long long)limit);
    }
    fputs(what, stdout);
}

void print_quota(const struct lockd_quota *quota)
{
    put_limit(quota->used_nodes, quota->nodes, "nodes");
    fputs(", ", stdout);
    put_limit(quota->used_bytes, quota->bytes, "bytes");
}

/* As an option takes it, in the largest unit that fits. */
static void duration_text(uint64_t ms, char ret_text[32])
{
    static const struct {
        const char *unit;
        uint64_t ms;
    } units[] = {
        {"d", UINT64_C(24) * 3600000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
    size_t i = 0;
    while (ms % units[i].ms != 0) {
        i++;
    }
    snprintf(ret_text, 32, "%llu%s", (unsigned long long)(ms / units[i].ms), units[i].unit);
}

/* An older cell doesn't report the time left.  The estimate relies on this machine's clock, and is
 * too high after a change of the file's ACLs. */
uint64_t ttl_left_ms(const struct lockd_answer *answer)
{
    if (answer->ttl_left_ms > 0) {
        return answer->ttl_left_ms;
    }
    const uint64_t now_ms = clock_us(CLOCK_REALTIME) / 1000;
    const uint64_t age_ms = now_ms - min_of(now_ms, answer->stat.modified_ms);
    return answer->ttl_ms - min_of(answer->ttl_ms, age_ms);
}

/* Prints whole seconds, rounded down, such as "2d 3h 0m 5s". */
static void print_time_left(uint64_t ms)
{
    const unsigned long long seconds = ms / SECOND_MS;
    fputs("ttl_left         ", stdout);
    if (seconds >= DAY_S) {
        printf("%llud ", seconds / DAY_S);
    }
    if (seconds >= HOUR_S) {
        printf("%lluh ", seconds % DAY_S / HOUR_S);
    }
    if (seconds >= MINUTE_S) {
        printf("%llum ", seconds % HOUR_S / MINUTE_S);
    }
    printf("%llus\n", seconds % MINUTE_S);
}

/* What only some nodes have. */
static void print_more_stat(const struct lockd_answer *answer)
{
    if (answer->owner[0] != 0) {
        printf("owner            %s\n", answer->owner);
    }
    if (answer->owner_quota != NULL) {
        printf("owner_quota      ");
        print_quota(answer->owner_quota);
        putchar('\n');
    }
    if (answer->quota != NULL) {
        printf("quota            ");
        print_quota(answer->quota);
        putchar('\n');
    }
    if (answer->ttl_ms > 0) {
        char text[32];
        duration_text(answer->ttl_ms, text);
        printf("ttl              %s after the last write\n", text);
        print_time_left(ttl_left_ms(answer));
    }
}

void print_stat(const struct lockd_answer *answer, const char *name)
{
    const struct lockd_stat *stat = &answer->stat;
    char modified[32];
    time_text(stat->modified_ms, modified);
    printf("name             %s\nkind             %s%s\n", name,
           stat->ephemeral ? "ephemeral " : "", kind_text(stat->kind));
    if (stat->kind == LOCKD_DIRECTORY) {
        printf("children         %llu\n", (unsigned long long)stat->children);
    }
    if (stat->kind == LOCKD_FILE || stat->size > 0) {
        printf("size             %llu\n", (unsigned long long)stat->size);
        printf("checksum         %016llx\n", (unsigned long long)stat->checksum);
    }
    printf("generation       %llu\ninstance         %llu\nlock_generation  %llu\n"
           "acl_generation   %llu\nrevision         %llu\nmodified         %s\n",
           (unsigned long long)stat->generation, (unsigned long long)stat->instance,
           (unsigned long long)stat->lock_generation, (unsigned long long)stat->acl_generation,
           (unsigned long long)stat->revision, modified);
    if (stat->lock_token > 0) {
        printf("lock_token       %llu\n", (unsigned long long)stat->lock_token);
    }
    print_more_stat(answer);
}

void print_change(const struct lockctl *ctl, const struct lockd_answer *answer,
                  const char *name)
{
    if (ctl->output == OUTPUT_TABLE && answer->has_stat) {
        print_row_header();
        print_row(&answer->stat, name);
    } else if (answer->has_stat) {
        printf("%s generation %llu revision %llu\n", name,
               (unsigned long long)answer->stat.generation,
               (unsigned long long)answer->stat.revision);
    } else {
        printf("%s deleted revision %llu\n", name, (unsigned long long)answer->revision);
    }
}
