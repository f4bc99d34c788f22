/* SPDX-License-Identifier: Apache-2.0
 *
 * test_health.c -- which verdict and which findings the status of a cell leads to.
 */
#include "libclient/shared/health/health.h"
#include "libclient/shared/wire/text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define TEXT BYTES_LITERAL
#define MEMBER(number, ...)                                                                    \
    {                                                                                          \
        .id = (number), .peer = TEXT("h:1"), __VA_ARGS__                                       \
    }
#define FINE(number) MEMBER(number, .heard = true)

enum { MEMBERS = 5, FINDINGS = 4 };

/* The status of a replica, and the words that follow from it. */
struct row {
    const char *name;
    struct wire_status status;
    struct wire_member members[MEMBERS]; /* The first one without an id ends them. */
    struct bytes warning;            /* Empty: none. */
    enum health_verdict verdict;
    const char *summary; /* A part of it. */
    /* "N: TEXT" of each finding, where N is its replica, and TEXT a part of its text. */
    const char *findings[FINDINGS];
};

#define MASTER .replica = 1, .master = 1, .role = TEXT("master"), .serving = true
#define FOLLOWER .replica = 2, .master = 1, .role = TEXT("follower")
#define CANDIDATE .replica = 2, .role = TEXT("candidate")
#define FORMING .replica = 2, .role = TEXT("forming")

static const struct row rows[] = {
    /* The master knows the cell. */
    {"healthy",
     {MASTER, .survives = 1},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_HEALTHY,
     "3 voters, survives 1 more failure of the 1 that its size allows",
     {NULL}},
    {"alone",
     {MASTER},
     {FINE(1)},
     {.size = 0},
     HEALTH_HEALTHY,
     "1 voter, survives 0 more failures of the 0 that its size allows",
     {NULL}},
    {"restored in a group",
     {MASTER, .group_restored = true},
     {FINE(1)},
     {.size = 0},
     HEALTH_WEAK,
     "no name is served; 1 voter",
     {"0: lockctl group add ENDPOINTS"}},
    {"removed from a group, with znodes",
     {MASTER, .group = TEXT("g"), .group_removed = true, .znodes = 7},
     {FINE(1)},
     {.size = 0},
     HEALTH_HEALTHY,
     "1 voter",
     {"0: it has the only copy of 7 znodes, because znodes never move; keep it running"}},
    {"given up, with a znode",
     {MASTER, .group = TEXT("g"), .group_given_up = true, .znodes = 1},
     {FINE(1)},
     {.size = 0},
     HEALTH_WEAK,
     "no name is served",
     {"0: the only copy of 1 znode, because znodes never move; stop it only after"}},
    {"sealed",
     {MASTER, .group_sealed = true},
     {FINE(1)},
     {.size = 0},
     HEALTH_HEALTHY,
     "1 voter",
     {"0: lockctl group move"}},
    {"a young reservation",
     {MASTER, .reservations = 9, .reserved_ms = 4999, .reserved_home = TEXT("east")},
     {FINE(1)},
     {.size = 0},
     HEALTH_HEALTHY,
     "1 voter",
     {NULL}},
    {"an old reservation",
     {MASTER, .reservations = 1, .reserved_ms = 5000, .reserved_home = TEXT("east")},
     {FINE(1)},
     {.size = 0},
     HEALTH_HEALTHY,
     "1 voter",
     {"0: for 5.0 s, and waits for the cell east; start that cell, or let the two masters "
      "reach each other"}},
    {"one of three is silent",
     {MASTER},
     {FINE(1), FINE(2), MEMBER(3, .heard = true, .heard_ms_ago = 700)},
     {.size = 0},
     HEALTH_WEAK,
     "survives 0 more failures of the 1",
     {"3: at h:1 is down or cut off: its last message to the master was 0.7 s ago; start it, "
      "or if its disk is lost or it reports at startup that it no longer takes part: lockctl "
      "member replace 3 NEW HOST:PORT"}},
    {"one of three never came",
     {MASTER},
     {FINE(1), FINE(2), MEMBER(3, .heard = false)},
     {.size = 0},
     HEALTH_WEAK,
     "3 voters",
     {"3: the master has no contact with it"}},
    {"a short silence doesn't matter while the cell is healthy",
     {MASTER, .survives = 1},
     {FINE(1), FINE(2), MEMBER(3, .heard = true, .heard_ms_ago = 700)},
     {.size = 0},
     HEALTH_HEALTHY,
     "3",
     {NULL}},
    {"read replicas are reported, but don't count",
     {MASTER, .survives = 0},
     {FINE(1), MEMBER(4, .learner = true, .read_replica = true),
      MEMBER(5, .heard = true, .learner = true, .read_replica = true, .low_space = true)},
     {.size = 0},
     HEALTH_HEALTHY,
     "of the 0 that its size allows; 2 read replicas",
     {"4: is a read replica, and has no contact", "5: has a disk that is nearly full"}},
    {"a voter answers, but awaits a snapshot",
     {MASTER},
     {FINE(1), MEMBER(2, .heard = true, .durable_slot = 9), FINE(3)},
     {.size = 0},
     HEALTH_WEAK,
     "3 voters",
     {"3: needs a snapshot"}},
    {"a learner never came",
     {MASTER},
     {FINE(1), FINE(2), MEMBER(4, .learner = true)},
     {.size = 0},
     HEALTH_WEAK,
     "2 voters",
     {"4: was added and has not connected yet: start it there"}},
    {"a learner catches up",
     {MASTER},
     {FINE(1), FINE(2),
      MEMBER(4, .heard = true, .learner = true, .behind = 7, .low_memory = true)},
     {.size = 0},
     HEALTH_WEAK,
     "2 voters",
     {"4: is catching up, 7 slots behind, and isn't a voter yet",
      "4: won't become a voter: give it more"}},
    {"a replica lags, and has a slow and full disk",
     {MASTER, .survives = 1},
     {FINE(1), FINE(2),
      MEMBER(3, .heard = true, .behind = 1000, .disk_ms = 1500, .low_space = true)},
     {.size = 0},
     HEALTH_HEALTHY,
     "3 voters",
     {"3: lags: its disk is 1000 slots behind", "3: a write took 1.5 s recently",
      "3: nearly full"}},
    {"just below the thresholds",
     {MASTER, .survives = 1},
     {FINE(1), FINE(2),
      MEMBER(3, .heard = true, .heard_ms_ago = 2999, .behind = 999, .disk_ms = 499)},
     {.size = 0},
     HEALTH_HEALTHY,
     "3 voters",
     {NULL}},
    {"no space",
     {MASTER, .survives = 1, .low_space = true},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_WEAK,
     "writes that need space are refused; 3 voters, survives 1 more",
     {"0: because too many disks are nearly full; so are locks"}},
    {"no memory",
     {MASTER, .survives = 1, .low_memory = true},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_WEAK,
     "writes that need space are refused; 3 voters, survives 1 more",
     {"0: because a replica has little memory left; so are locks"}},
    {"restored",
     {MASTER, .closed_ms = 9000},
     {FINE(1)},
     {.size = 0},
     HEALTH_WEAK,
     "no lock is granted for another 9 s; 1 voter",
     {"0: no lock is granted for another 9 s, because the cell was restored"}},
    {"restored, and the time is nearly over",
     {MASTER, .closed_ms = 1},
     {FINE(1)},
     {.size = 0},
     HEALTH_WEAK,
     "no lock is granted for another 1 s",
     {"0: no lock is granted for another 1 s"}},
    {"a warning",
     {MASTER},
     {FINE(1)},
     TEXT("the port is open"),
     HEALTH_HEALTHY,
     "1 voter",
     {"1: warns: the port is open"}},

    /* The others know themselves, and never call the cell down while it may serve elsewhere. */
    {"a follower",
     {FOLLOWER, .has_age = true, .age_ms = 200},
     {MEMBER(1, .heard = false), FINE(2), MEMBER(3, .heard = false)},
     TEXT("expires"),
     HEALTH_FOLLOWER,
     "this replica follows replica 1, whose status has the details",
     {"2: warns: expires"}},
    {"a follower that lags",
     {FOLLOWER, .has_age = true, .age_ms = 4500},
     {FINE(1), MEMBER(2, .heard = true, .behind = 2000, .low_space = true), FINE(3)},
     {.size = 0},
     HEALTH_FOLLOWER,
     "follows replica 1",
     {"2: lags: its disk is 2000 slots behind", "2: nearly full",
      "2: has a state that is 4.5 s old"}},
    {"a follower awaits a snapshot",
     {FOLLOWER, .stateless = true},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_FOLLOWER,
     "follows replica 1",
     {"2: has no state yet and is waiting for a snapshot"}},
    {"a follower receives a snapshot",
     {FOLLOWER, .stateless = true, .receiving = 70},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_FOLLOWER,
     "follows replica 1",
     {"2: has no state yet and is fetching the snapshot of slot 70"}},
    {"a follower with a state receives a snapshot",
     {FOLLOWER, .receiving = 70},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_FOLLOWER,
     "follows replica 1",
     {"2: lags and is fetching the snapshot of slot 70"}},
    {"a replica without a master",
     {CANDIDATE},
     {MEMBER(1, .heard = true, .heard_ms_ago = 61000), FINE(2), MEMBER(3, .heard = false)},
     {.size = 0},
     HEALTH_NO_MASTER,
     "this replica knows no master",
     {"0: start the replicas that are down; to see what each reports: lockctl health",
      "1: sent its last message to this replica 61.0 s ago",
      "3: has no contact with this replica"}},
    {"a master that doesn't serve yet",
     {.replica = 2, .master = 2, .role = TEXT("master")},
     {FINE(1), FINE(2), FINE(3)},
     {.size = 0},
     HEALTH_NO_MASTER,
     "about to serve",
     {NULL}},
    {"a new cell",
     {FORMING},
     {FINE(1), FINE(2), MEMBER(3, .heard = false)},
     {.size = 0},
     HEALTH_FORMING,
     "the cell is new, and serves once all its replicas run",
     {"0: start the replicas that aren't running"}},
};

/* Compares the findings with those of a row, which start with the replica's number. */
static void check_findings(const char *name, const struct health *h,
                           const char *const *expected)
{
    uint32_t count = 0;
    while (count < FINDINGS && expected[count] != NULL) {
        count++;
    }
    for (uint32_t i = 0; i < h->count; i++) {
        const struct health_finding *finding = &h->findings[i];
        if (i >= count || (uint64_t)(expected[i][0] - '0') != finding->replica ||
            strstr(finding->text, expected[i] + 3) == NULL) {
            fail_msg("%s: unexpected finding: %u: %s", name, (unsigned)finding->replica,
                     finding->text);
        }
    }
    if (h->count < count) {
        fail_msg("%s: missing: %s", name, expected[h->count]);
    }
}

static void words_of_one_replica(void **state)
{
    (void)state;
    struct health h = {.count = 0};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct row *row = &rows[i];
        struct wire_status status = row->status;
        status.members = row->members;
        while (status.members_count < MEMBERS && row->members[status.members_count].id != 0) {
            status.members_count++;
        }
        status.warnings = &row->warning;
        status.warnings_count = row->warning.size > 0;
        health_judge_replica(&h, &status);
        if (h.verdict != row->verdict || strstr(h.summary, row->summary) == NULL) {
            fail_msg("%s: %s: %s", row->name, health_word(h.verdict), h.summary);
        }
        check_findings(row->name, &h, row->findings);
        assert_false(h.failed);
    }
    health_free(&h);
}

#define ANSWER(n, ...)                                                                         \
    {                                                                                          \
        .endpoint = "e" #n, __VA_ARGS__                                                        \
    }

static const struct wire_member without_2[] = {FINE(1), MEMBER(2, .heard = false), FINE(3)};
static const struct wire_status master = {MASTER}, follower = {FOLLOWER, .stateless = true},
                                candidate = {CANDIDATE}, forming = {FORMING},
                                cut_off = {CANDIDATE, .cell_id = TEXT("a")},
                                other_cell = {CANDIDATE, .cell_id = TEXT("b")},
                                lonely = {MASTER, .cell_id = TEXT("a"), .members = without_2,
                                          .members_count = 3};

static const struct wire_member with_port[] = {{.id = 1, .client = TEXT("e2")}, FINE(2), FINE(3)};
static const struct wire_member far_site[] = {
    {.id = 1, .heard = true, .heard_ms_ago = 3000},
    {.id = 2, .heard = true, .learner = true, .read_replica = true},
    FINE(3)};

#define OF_THREE .members = without_2, .members_count = 3
static const struct wire_status
    following = {FOLLOWER, .master_address = TEXT("h:7400"), OF_THREE},
    alone[] = {{.replica = 1, .role = TEXT("candidate"), OF_THREE}, {CANDIDATE, OF_THREE}},
    survivor = {.replica = 1, .role = TEXT("candidate"), .members = with_port, .members_count = 3},
    orphan = {FOLLOWER, .members = far_site, .members_count = 3},
    withheld = {MASTER, .version = TEXT(""), OF_THREE};

/* The answers of all endpoints, as lockctl gets them. */
static const struct {
    const char *name;
    const struct wire_status *master;
    struct health_answer answers[3];
    enum health_verdict verdict;
    const char *summary;
    const char *findings[FINDINGS];
} cells[] = {
    {"followers add what only they know",
     &master,
     {ANSWER(1, .status = &master), ANSWER(2, .status = &follower),
      ANSWER(3, .status = &follower, .duplicate = true)},
     HEALTH_HEALTHY,
     "0 voters",
     {"2: is waiting for a snapshot"}},
    {"a replica of another cell",
     &master,
     {ANSWER(1, .status = &master), ANSWER(2, .status = &follower, .foreign = true),
      ANSWER(3, .trouble = "refused")},
     HEALTH_HEALTHY,
     "0 voters",
     {"0: e2 belongs to another cell"}},
    {"a replica that runs without contact",
     &lonely,
     {ANSWER(1, .status = &lonely), ANSWER(2, .status = &cut_off),
      ANSWER(3, .trouble = "refused")},
     HEALTH_WEAK,
     "survives 0 more",
     {"2: is running, but the master has no contact with it at h:1: check the network"}},
    {"the same id in an older cell doesn't mean that the replica runs",
     &lonely,
     {ANSWER(1, .status = &lonely), ANSWER(2, .status = &other_cell),
      ANSWER(3, .trouble = "refused")},
     HEALTH_WEAK,
     "survives 0 more",
     {"2: at h:1 is down or cut off"}},
    {"no master",
     NULL,
     {ANSWER(1, .trouble = "refused"), ANSWER(2, .status = &candidate),
      ANSWER(3, .status = &forming)},
     HEALTH_DOWN,
     "no master serves",
     {"0: e1: refused", "2: answers, as candidate", "2: answers, as forming"}},
    {"a new cell",
     NULL,
     {ANSWER(1, .trouble = "refused"), ANSWER(2, .status = &forming),
      ANSWER(3, .status = &forming, .duplicate = true)},
     HEALTH_DOWN,
     "the cell is new, and serves once all its replicas run; if they all run, their logs",
     {"0: e1: refused", "2: answers, as forming"}},
    {"no replica answers",
     NULL,
     {ANSWER(1, .trouble = "a"), ANSWER(2, .trouble = "b"),
      ANSWER(3, .trouble = "c", .unroutable = true)},
     HEALTH_DOWN,
     "no replica answers",
     {"0: e1: a", "0: e2: b", "0: e3: c"}},
    {"the client has no route to any replica",
     NULL,
     {ANSWER(1, .trouble = "a", .unroutable = true), ANSWER(2, .trouble = "b", .unroutable = true),
      ANSWER(3, .trouble = "c", .unroutable = true)},
     HEALTH_UNKNOWN,
     "no route",
     {"0: e1: a", "0: e2: b", "0: e3: c"}},
    {"only a read replica answers, and its master is silent",
     NULL,
     {ANSWER(1, .trouble = "a"), ANSWER(2, .status = &orphan), ANSWER(3, .trouble = "c")},
     HEALTH_DOWN,
     "no master serves",
     {"0: only 0 of 2 voters answered", "0: e1: a", "2: answers", "0: e3: c"}},
    {"one replica is down, and the others refuse the client",
     NULL,
     {ANSWER(1, .trouble = "a"), ANSWER(2, .trouble = "b", .advice = "; do", .refused = true),
      ANSWER(3, .trouble = "c", .refused = true)},
     HEALTH_UNKNOWN,
     "is refused at e2: b; do",
     {"0: e1: a", "0: e2: b", "0: e3: c"}},
    {"only a follower answers, and it has a master",
     NULL,
     {ANSWER(1, .trouble = "a"), ANSWER(2, .status = &following), ANSWER(3, .trouble = "c")},
     HEALTH_UNKNOWN,
     "replica 2 follows a master, replica 1 at h:7400, but this client can't reach it",
     {"0: e1: a", "2: answers, as follower", "0: e3: c"}},
    {"the master that a follower names reports that it doesn't serve",
     NULL,
     {ANSWER(1, .status = &alone[0]), ANSWER(2, .status = &following),
      ANSWER(3, .trouble = "c")},
     HEALTH_DOWN,
     "although a majority of the voters is running",
     {"1: answers, as candidate", "2: answers, as follower", "0: e3: c"}},
    {"one voter has no master, and the others don't answer",
     NULL,
     {ANSWER(1, .status = &alone[0]), ANSWER(2, .trouble = "b"), ANSWER(3, .trouble = "c")},
     HEALTH_DOWN,
     "no master serves",
     {"0: only 1 of 3 voters answered", "1: answers", "0: e2: b", "0: e3: c"}},
    {"one voter has no master, and the others run, but refuse the client",
     NULL,
     {ANSWER(1, .status = &alone[0]), ANSWER(2, .trouble = "b", .refused = true),
      ANSWER(3, .trouble = "c", .refused = true)},
     HEALTH_UNKNOWN,
     "is refused at e2",
     {"1: answers", "0: e2: b", "0: e3: c"}},
    {"the survivor answers at its local socket, and its own port refuses the client",
     NULL,
     {ANSWER(1, .status = &survivor), ANSWER(2, .trouble = "b", .refused = true),
      ANSWER(3, .trouble = "c")},
     HEALTH_DOWN,
     "no master serves",
     {"0: only 1 of 3 voters answered", "1: answers", "0: e2: b", "0: e3: c"}},
    {"two voters have no master, so the one that refuses the client doesn't matter",
     NULL,
     {ANSWER(1, .status = &alone[0]), ANSWER(2, .status = &alone[1]),
      ANSWER(3, .trouble = "c", .refused = true)},
     HEALTH_DOWN,
     "no master serves",
     {"1: answers", "2: answers", "0: e3: c"}},
    {"the master withholds its status",
     &withheld,
     {ANSWER(1, .status = &withheld, .trouble = "who?"), ANSWER(2, .trouble = "b"),
      ANSWER(3, .trouble = "c")},
     HEALTH_UNKNOWN,
     "withholds its status: who?",
     {NULL}},
};

static void words_of_a_cell(void **state)
{
    (void)state;
    struct health h = {.count = 0};
    for (size_t i = 0; i < sizeof cells / sizeof cells[0]; i++) {
        health_judge_cell(&h, cells[i].master, cells[i].answers, 3);
        if (h.verdict != cells[i].verdict || strstr(h.summary, cells[i].summary) == NULL) {
            fail_msg("%s: %s: %s", cells[i].name, health_word(h.verdict), h.summary);
        }
        assert_true(!h.is_unconfirmed || strstr(h.summary, "recover") == NULL);
        assert_true(h.is_unconfirmed || h.verdict != HEALTH_UNKNOWN);
        check_findings(cells[i].name, &h, cells[i].findings);
    }
    health_free(&h);
}

static void older_revocation_lists(void **state)
{
    (void)state;
    static const struct wire_revocation_list newest = {.ca = 1, .issued_ms = 2000, .entries = 5};
    static const struct {
        const char *name;
        struct wire_revocation_list list; /* Of the master.  Without a CA, it reports none. */
        bool foreign, warns;
    } lists[] = {
        {"the same list", {1, 2000, 5}, .warns = false},
        {"an earlier list, although longer", {1, 1000, 9}, .warns = true},
        {"a shorter list of the same second", {1, 2000, 4}, .warns = true},
        {"a list of another CA", {2, 1000, 0}, .warns = false},
        {"a replica that reports no lists", {0, 0, 0}, .warns = false},
        {"the newer list is in another cell", {1, 1000, 0}, .foreign = true, .warns = false},
    };
    struct health h = {.count = 0};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct wire_status one = {MASTER, .revocation_lists = &lists[i].list,
                                        .revocation_lists_count = lists[i].list.ca != 0},
                                 other = {FOLLOWER, .revocation_lists = &newest,
                                          .revocation_lists_count = 1};
        const struct health_answer answers[] = {
            ANSWER(1, .status = &one), ANSWER(2, .status = &other, .foreign = lists[i].foreign)};
        const char *const findings[FINDINGS] = {
            lists[i].warns     ? "1: has an older revocation list than replica 2"
            : lists[i].foreign ? "0: belongs to another cell"
                               : NULL};
        health_judge_cell(&h, &one, answers, 2);
        assert_int_equal(h.verdict, HEALTH_HEALTHY);
        check_findings(lists[i].name, &h, findings);
    }

    const struct wire_revocation_list both[] = {newest, {.ca = 2, .issued_ms = 3000}};
    const struct wire_status one = {MASTER, .revocation_lists = both, .revocation_lists_count = 2},
                             other = {FOLLOWER, .revocation_lists = &newest,
                                      .revocation_lists_count = 1};
    const struct health_answer answers[] = {ANSWER(1, .status = &one), ANSWER(2, .status = &other)};
    health_judge_cell(&h, &one, answers, 2);
    assert_int_equal(h.verdict, HEALTH_HEALTHY);
    check_findings("a CA that only one has dropped", &h,
                   (const char *const[FINDINGS]){"1: trusts a CA that replica 2 doesn't"});
    health_free(&h);
}

static void orphans(void **state)
{
    (void)state;
    static const struct wire_member members[] = {FINE(1), FINE(2), FINE(3)};
#define OF_CELL(id) .cell_id = TEXT(id), .members = members, .members_count = 3
    static const struct wire_status
        left = {CANDIDATE, OF_CELL("old"), .orphaned = TEXT("refused"), .orphaned_by = 1},
        fellow = {.replica = 3, .role = TEXT("candidate"), OF_CELL("old")},
        remover = {MASTER, OF_CELL("old"), .survives = 1},
        successor = {MASTER, OF_CELL("new"), .survives = 1},
        leaderless = {.replica = 1, .role = TEXT("candidate"), OF_CELL("new")};
    static const struct {
        const struct wire_status *other; /* At the second endpoint. */
        bool learned;
        enum health_verdict verdict;
        const char *summary;
    } cases[] = {
        {NULL, false, HEALTH_DOWN, "replica 2 is orphaned"},
        {&fellow, false, HEALTH_DOWN, "replica 2 is orphaned"},
        {&successor, true, HEALTH_DOWN, "replica 2 is orphaned"},
        {&successor, false, HEALTH_HEALTHY, "3 voters"},
        {&remover, true, HEALTH_HEALTHY, "3 voters"},
        {&leaderless, false, HEALTH_DOWN, "for a replica that isn't orphaned: lockd recover"},
    };
    struct health h = {.count = 0};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct wire_status *other = cases[i].other;
        const struct health_answer answers[] = {
            {.endpoint = "a", .status = &left},
            {.endpoint = "b", .status = other, .trouble = "silent", .learned = cases[i].learned}};
        health_judge_cell(&h, other != NULL && other->serving ? other : NULL, answers, 2);
        assert_int_equal(h.verdict, cases[i].verdict);
        assert_non_null(strstr(h.summary, cases[i].summary));
        assert_true(other == &leaderless || strstr(h.summary, "lockd recover") == NULL);
        uint32_t reports = 0;
        for (uint32_t at = 0; at < h.count; at++) {
            reports += h.findings[at].replica == 2 && strstr(h.findings[at].text, "is orphaned");
        }
        assert_int_equal(reports, 1);
    }
    health_judge_replica(&h, &left);
    assert_int_equal(h.verdict, HEALTH_NO_MASTER);
    assert_string_equal(h.findings[1].text + h.findings[1].command, "lockctl member add NEW h:1");
    health_free(&h);
}

/* What a reader can copy. */
static void commands_of_findings(void **state)
{
    (void)state;
    struct health h = {.count = 0};
    const struct wire_member members[] = {FINE(1), FINE(2), MEMBER(3, .disk_ms = 1000)};
    const struct wire_status status = {MASTER, .members = members, .members_count = 3};
    health_judge_replica(&h, &status);
    assert_int_equal(h.count, 2);
    assert_string_equal(h.findings[0].text + h.findings[0].command,
                        "lockctl member replace 3 NEW HOST:PORT");
    assert_int_equal(h.findings[1].command, 0);
    health_judge_replica(&h, &candidate);
    assert_string_equal(h.findings[0].text + h.findings[0].command, "lockctl health");
    health_free(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_of_one_replica),
        cmocka_unit_test(words_of_a_cell),
        cmocka_unit_test(older_revocation_lists),
        cmocka_unit_test(orphans),
        cmocka_unit_test(commands_of_findings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
