/* SPDX-License-Identifier: Apache-2.0
 *
 * import_folder.h -- lists a local folder for an import.
 *
 * Symbolic links are refused, except for the layout in which Kubernetes mounts a ConfigMap or a
 * Secret:
 *
 *     port -> ..data/port     ..data -> ..2030_01_02_03_04_05.6     ..2030_01_02_03_04_05.6/port
 *
 * The files of such a volume are read from the version that ..data names, and are listed once,
 * under their visible names.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_FOLDER_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_IMPORT_FOLDER_H

#include "tools/lockctl/commands/tree/import_list.h"

#define VOLUME_LINK "..data"

/* Adds everything below the folder `list->source` to the list. */
void import_folder_list(struct import_list *list);

#endif
