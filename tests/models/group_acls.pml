/* SPDX-License-Identifier: Apache-2.0
 *
 * group_acls.pml -- masters and a client copy one ACL node from the root cell to another cell.
 *
 * The node has two values, so an old value can return.  Each write at the root also has an age,
 * which only the properties use.  Two masters, an old and a new one, read the version of the copy,
 * then read the root, and then send an order, which may arrive at any later time, and many times.
 * A client copies as libclient/group/acl_copier.c does, and may die at any step.  The root cell's
 * role may pass to a third cell, while the old root still answers and accepts writes.
 *
 * The properties: an order never replaces the copy by an older state, and never copies from a cell
 * that the receiver's map doesn't name as the root.  From every state, an undisturbed pass of a
 * master makes the copy equal.
 *
 * Left out: differences that need several orders, each of which has the same guard.
 */

/* Broken variants: spin -DBROKEN=NAME. */
#define acl_copy_unguarded 1
#define acl_copy_guarded_by_value 2
#define acl_version_after_read 3
#define acl_version_misses_clients 4
#define acl_copy_from_old_root 5
#include "common.h"

#ifndef WRITES
#define WRITES 3
#endif

bit root_value;
byte root_age;
bit epoch; /* Of the receiver's map.  In epoch 1, the root is a different cell. */

bit copy_value;
byte copy_age;
byte version = 1;
byte generation; /* Guards the client's write. */

#define GUARD (IS(acl_copy_guarded_by_value) -> copy_value : version)

inline store(value, age)
{
    copy_value = value;
    copy_age = age;
    generation++
}

active proctype root()
{
end:
    do
    :: d_step { root_age < WRITES -> root_value = 1 - root_value; root_age++ }
    :: d_step { epoch == 0 -> epoch = 1; version++ }
    od
}

active [2] proctype master()
{
    byte guard, age;
    bit value, read_epoch;
end:
    do
    :: guard = GUARD;
       if
       :: d_step { value = root_value; age = root_age; read_epoch = epoch }
       :: d_step { epoch == 1 -> value = 1 - root_value; age = 0; read_epoch = 0 } /* Old root. */
       fi;
       guard = (IS(acl_version_after_read) -> GUARD : guard);
       do
       :: d_step { (guard == GUARD || IS(acl_copy_unguarded)) && value != copy_value &&
                   (read_epoch == epoch || IS(acl_copy_from_old_root)) ->
                   assert(read_epoch == epoch && age >= copy_age);
                   store(value, age);
                   version++ }
       :: d_step { guard = 0; value = 0; age = 0; read_epoch = 0 }; break
       od

    /* A pass that nothing disturbs. */
    :: d_step { copy_value != root_value ->
                assert(root_age >= copy_age);
                store(root_value, root_age);
                version++ }
    od
}

active proctype client()
{
    byte guard, age;
    bit value;
end:
    do
    :: guard = generation;
       d_step { value = root_value; age = root_age };
       d_step {
           if
           :: guard == generation && value != copy_value ->
              store(value, age);
              version = version + !IS(acl_version_misses_clients)
           :: else
           fi;
           guard = 0; value = 0; age = 0
       }
    od
}
