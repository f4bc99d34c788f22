/* SPDX-License-Identifier: Apache-2.0
 *
 * help.c -- prints --help from the tables of options.h.
 */
#include "tools/lockctl/cli/commands.h"

#include <stdio.h>
#include <string.h>

enum {
    COLUMNS = 80,
    VERB_INDENT = 15,   /* The column at which the description of a verb begins. */
    OPTION_INDENT = 24, /* The column at which the description of an option begins. */
    TEXT_SIZE = 1024,   /* For the description of one option. */
};

/* Prints `text` from column `indent` on, wrapped at spaces.  The line already has `column`
 * characters, which name what the text describes. */
static void print_description(int column, int indent, const char *text)
{
    if (column + 2 > indent) {
        putchar('\n');
        column = 0;
    }
    for (const char *word = text; *word != 0; word += strspn(word, " ")) {
        const int size = (int)strcspn(word, " ");
        if (column > indent && column + 1 + size >= COLUMNS) {
            putchar('\n');
            column = 0;
        }
        column += printf("%*s%.*s", column < indent ? indent - column : 1, "", size, word);
        word += size;
    }
    putchar('\n');
}

static void append(char text[TEXT_SIZE], const char *more)
{
    const size_t size = strlen(text);
    snprintf(text + size, TEXT_SIZE - size, "%s", more);
}

/* Appends a remark such as " (not with A, B)", unless there are no words. */
static void append_remark(char text[TEXT_SIZE], const char *opening,
                          const char *const words[ROW_WORDS_MAX])
{
    for (size_t i = 0; i < ROW_WORDS_MAX && words[i] != NULL; i++) {
        append(text, i == 0 ? opening : ", ");
        append(text, words[i]);
    }
    append(text, words[0] != NULL ? ")" : "");
}

static void print_option(const struct option_row *row)
{
    int column = printf("  ");
    for (const char *letter = row->letters; letter != NULL && *letter != 0; letter++) {
        column += printf("-%c%s", *letter, letter[1] != 0 || row->name != NULL ? ", " : "");
    }
    column += row->name != NULL ? printf("--%s", row->name) : 0;
    column += row->argument != NULL ? printf(" %s", row->argument) : 0;
    char text[TEXT_SIZE] = "";
    append(text, row->help);
    append_remark(text, " (only with ", row->verbs);
    append_remark(text, " (not with ", row->excludes);
    append_remark(text, " (variable ", (const char *[ROW_WORDS_MAX]){row->variable});
    print_description(column, OPTION_INDENT, text);
}

/* Prints a heading and the options of `table`, unless that is NULL.  `verb` may be NULL. */
static void print_options(const struct option_row *table, const char *verb)
{
    struct option_list list = {.count = 0};
    option_list_add(&list, table);
    if (list.count > 0) {
        printf("\nOptions%s%s:\n", verb != NULL ? " of " : "", verb != NULL ? verb : "");
    }
    for (size_t i = 0; i < list.count; i++) {
        print_option(list.rows[i]);
    }
}

void print_help(void)
{
    printf("Usage: lockctl [OPTION]... COMMAND [ARGUMENT]...\n"
           "Work with the files, locks and replicas of a lockd cell.\n\n");
    for (size_t i = 0; i < commands_count; i++) {
        printf("  %-10s %s\n", commands[i]->name, commands[i]->summary);
    }
    print_options(global_options, "all commands, before or after the command");
    printf("\n"
           "A NAME without a leading / means /ls/local/NAME.\n"
           "\n"
           "Exit status: 0 done; 64 wrong usage, bad name or content too large; 65 conflict,\n"
           "node exists or directory not empty; 66 no such node or ACL; 69 no master\n"
           "reached, nothing executed; 73 outcome unknown; 74 the backup may lack the newest\n"
           "writes; 75 overloaded, lock not acquired or no replica recent enough; 77 denied;\n"
           "79 session or lock lost, or sequencer not valid; 80 a transaction's conditions\n"
           "did not hold; 1 any other error.\n");
}

void print_command_help(const struct command *command)
{
    const struct form *const begin = command->forms, *const end = begin + count_forms(command);
    for (const struct form *form = begin; form < end; form++) {
        printf("%s lockctl %s%s%s [OPTION]...%s%s\n", form == begin ? "Usage:" : "      ",
               command->name, form->verb != NULL ? " " : "", form->verb != NULL ? form->verb : "",
               form->operands[0] != 0 ? " " : "", form->operands);
    }
    printf("%s\n", command->summary);
    if (command->text != NULL) {
        printf("\n%s", command->text);
    }
    const char *gap = "\n";
    for (const struct form *form = begin; form < end; form++) {
        if (form->help != NULL) {
            fputs(gap, stdout);
            gap = "";
            print_description(printf("  %s", form->verb), VERB_INDENT, form->help);
        }
    }
    print_options(command->options, /* verb= */ NULL);
    for (const struct form *form = begin; form < end; form++) {
        print_options(form->options, form->verb);
    }
    if (command->notes != NULL) {
        printf("\n%s", command->notes);
    }
}

void print_version(void)
{
    printf("lockctl " LOCKD_VERSION "\n");
}
