// SPDX-License-Identifier: Apache-2.0

export { type CampaignOptions, Cell, connect, type Leader } from "./cell";
export { LockdError } from "./errors";
export type {
  CallOptions, Condition, Content, DeleteOptions, File, Guard, Operation, PutOptions, Stat,
  Transaction, TransactionResult,
} from "./files";
export type { Usable } from "./iterator";
export type { Held, LockOptions } from "./lock";
export type { Mirror, Snapshot } from "./mirror";
export type { Options } from "./options";
export type { Registration } from "./registration";
export type { Watch, WatchEvent, WatchOptions } from "./watch";
