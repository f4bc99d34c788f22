/* SPDX-License-Identifier: Apache-2.0
 *
 * common.h -- what the models share: sets of replicas, majorities.
 */
#ifndef BROKEN
#define BROKEN 0
#endif
#define IS(variant) (BROKEN == variant)

#define BIT(i) (1 << (i))
#define IN(i, set) (((set) >> (i)) & 1)
#define COUNT(set) (IN(0, set) + IN(1, set) + IN(2, set) + IN(3, set) + IN(4, set))
#define MAJORITY(set) (2 * COUNT(set) > REPLICAS)
#define JUST_MAJORITY(set) (COUNT(set) == REPLICAS / 2 + 1)

/* Steps that may be taken for any ballot, slot, or smallest majority. */
#if BALLOTS == 2
#define EACH_BALLOT(step) step(1) step(2)
#elif BALLOTS == 3
#define EACH_BALLOT(step) step(1) step(2) step(3)
#elif BALLOTS == 4
#define EACH_BALLOT(step) step(1) step(2) step(3) step(4)
#endif

#if SLOTS == 1
#define EACH_SLOT(step, b) step(b, 1)
#elif SLOTS == 2
#define EACH_SLOT(step, b) step(b, 1) step(b, 2)
#elif SLOTS == 3
#define EACH_SLOT(step, b) step(b, 1) step(b, 2) step(b, 3)
#endif

#if REPLICAS == 3
#define EACH_MAJORITY(step) step(3) step(5) step(6)
#elif REPLICAS == 5
#define EACH_MAJORITY(step)                                                                  \
    step(7) step(11) step(13) step(14) step(19) step(21) step(22) step(25) step(26) step(28)
#endif
