/* SPDX-License-Identifier: Apache-2.0
 *
 * The file of the audit log: what is refused, and when a new one begins.
 */
#include "lockd/audit/file.h"
#include "tests/unit/lockd/audit/folder.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

static struct statvfs disk;

int fstatvfs(int fd, struct statvfs *fs)
{
    (void)fd;
    *fs = disk;
    return 0;
}

static void open_log(struct audit_file *file, const struct folder *f, uint64_t bytes_max)
{
    char reason[AUDIT_REASON_MAX] = "";
    if (!audit_file_open(file, f->log, bytes_max, reason)) {
        fail_msg("%s", reason);
    }
}

static void write_log(struct audit_file *file, const char *lines)
{
    char reason[AUDIT_REASON_MAX] = "";
    for (size_t left = strlen(lines); left > 0;) {
        const size_t written = audit_file_write(file, lines, left, reason);
        assert_string_equal(reason, "");
        lines += written;
        left -= written;
    }
}

static void make_file(const char *path, const char *content, mode_t mode)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(content, file) >= 0);
    assert_int_equal(fchmod(fileno(file), mode), 0);
    fclose(file);
}

static void a_full_file_is_renamed(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    open_log(&file, f, 8);
    write_log(&file, "1\n2\n3\n4\n5\n");
    assert_file(f->log, "5\n");
    assert_file(f->old, "1\n2\n3\n4\n");
    write_log(&file, "67890\nx\n"); /* The first line just fits. */
    assert_file(f->log, "x\n");
    assert_file(f->old, "5\n67890\n");
    audit_file_close(&file);
    /* Its size counts after a restart, too. */
    open_log(&file, f, 8);
    write_log(&file, "abcdef\n"); /* Is not split. */
    assert_file(f->log, "abcdef\n");
    assert_file(f->old, "x\n");
    audit_file_close(&file);
}

static void a_renamed_file_is_left_alone(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    char other[96], reason[AUDIT_REASON_MAX];
    bool changed = true;
    snprintf(other, sizeof other, "%s-other", f->log);
    open_log(&file, f, 8);
    write_log(&file, "1\n");
    assert_true(audit_file_reopen(&file, &changed, reason));
    assert_false(changed);
    assert_int_equal(rename(f->log, other), 0);
    write_log(&file, "2\n");
    assert_file(other, "1\n2\n");
    assert_true(audit_file_reopen(&file, &changed, reason));
    assert_true(changed);
    write_log(&file, "3\n");
    assert_file(other, "1\n2\n");
    assert_file(f->log, "3\n");

    /* The limit is reached after the renaming, before the file is opened again. */
    write_log(&file, "4\n");
    assert_int_equal(rename(f->log, other), 0);
    make_file(f->log, "x\n", 0640);
    write_log(&file, "56789\n");
    assert_file(other, "3\n4\n");
    assert_file(f->log, "x\n56789\n");
    assert_int_equal(access(f->old, F_OK), -1);
    audit_file_close(&file);
}

static void an_emptied_file_has_room(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    open_log(&file, f, 8);
    write_log(&file, "1234567\n");
    assert_int_equal(truncate(f->log, 0), 0);
    write_log(&file, "8\n");
    assert_file(f->log, "8\n");
    assert_int_equal(access(f->old, F_OK), -1);
    audit_file_close(&file);
}

static void an_incomplete_line_is_ended(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    make_file(f->log, "{}\n{\"tim", 0600);
    open_log(&file, f, 100);
    write_log(&file, "{}\n");
    assert_file(f->log, "{}\n{\"tim\n{}\n");
    audit_file_close(&file);
}

static mode_t mode_of(const char *path)
{
    struct stat stat_;
    assert_int_equal(stat(path, &stat_), 0);
    return stat_.st_mode & 07777;
}

static void others_may_not_read_it(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    const mode_t before = umask(0);
    open_log(&file, f, 100);
    umask(before);
    assert_int_equal(mode_of(f->log), 0640);
    audit_file_close(&file);
    assert_int_equal(chmod(f->log, 0666), 0);
    open_log(&file, f, 100);
    assert_int_equal(mode_of(f->log), 0640);
    audit_file_close(&file);
    assert_int_equal(chmod(f->log, 0600), 0);
    open_log(&file, f, 100);
    assert_int_equal(mode_of(f->log), 0600);
    audit_file_close(&file);
}

static void assert_refused(const char *path, const char *expected)
{
    struct audit_file file;
    char reason[AUDIT_REASON_MAX] = "";
    const bool opened = audit_file_open(&file, path, 100, reason);
    if (opened || strstr(reason, expected) == NULL) {
        fail_msg("%s: \"%s\" instead of \"%s\"", path, reason, expected);
    }
}

static void what_is_no_log_is_refused(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    char below[96], reason[AUDIT_REASON_MAX];
    snprintf(below, sizeof below, "%s/log", f->log);
    assert_refused(below, "in its folder: No such file or directory");
    assert_refused(f->path, "Is a directory");
    assert_int_equal(mkfifo(f->log, 0600), 0);
    assert_refused(f->log, "not a regular file");
    assert_int_equal(unlink(f->log), 0);
    open_log(&file, f, 100);
    assert_refused(f->log, "another process writes to it");
    audit_file_close(&file);
    assert_true(audit_file_check(f->log, reason));
    assert_true(audit_file_check("log", reason)); /* In the working directory. */
    assert_true(geteuid() != 0 || audit_file_check("/log", reason));
}

static void its_folder_must_be_writable(void **state)
{
    const struct folder *f = *state;
    const uid_t user = geteuid();
    assert_int_equal(chmod(f->path, 0500), 0);
    assert_true(user != 0 || seteuid(65534) == 0); /* root may write everywhere. */
    assert_refused(f->log, "must be able to create and rename files in its folder: Permission");
    assert_true(user != 0 || seteuid(user) == 0);
    assert_int_equal(chmod(f->path, 0700), 0);
}

static void the_last_space_is_left_to_the_store(void **state)
{
    const struct folder *f = *state;
    struct audit_file file;
    char reason[AUDIT_REASON_MAX] = "";
    open_log(&file, f, 100);
    file.free_min = 10 * 512;
    disk = (struct statvfs){.f_frsize = 512, .f_blocks = 100, .f_bavail = 10};
    write_log(&file, "1\n");
    disk.f_bavail--;
    assert_int_equal(audit_file_write(&file, "2\n", 2, reason), 0);
    assert_non_null(strstr(reason, "the store needs the space"));
    disk = (struct statvfs){.f_frsize = 512}; /* ramfs, for example, reports no size. */
    write_log(&file, "3\n");
    assert_file(f->log, "1\n3\n");
    audit_file_close(&file);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, folder_make, folder_remove)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_full_file_is_renamed),      CASE(a_renamed_file_is_left_alone),
        CASE(an_emptied_file_has_room),    CASE(an_incomplete_line_is_ended),
        CASE(others_may_not_read_it),      CASE(what_is_no_log_is_refused),
        CASE(its_folder_must_be_writable), CASE(the_last_space_is_left_to_the_store),
    };
    return cmocka_run_group_tests_name("file", tests, NULL, NULL);
}
