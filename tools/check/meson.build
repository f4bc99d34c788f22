# Checkers of histories, for the simulator, lockcheck and tests.  The program that links this
# library must also link a build of the core, for hash64().
check_lib = static_library('check',
  'alloc.c', 'application.c', 'application_files.c', 'check_blind.c', 'check_index.c', 'history.c',
  'model.c', 'model_acl.c', 'model_lock.c', 'model_open.c', 'model_parents.c', 'model_quota.c',
  'model_session.c', 'model_txn.c', 'order_search.c', 'scope.c', 'value_rows.c', 'visited_states.c',
  include_directories: root, build_by_default: false)
