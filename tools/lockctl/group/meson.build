# The mover is pure, so the simulator and unit tests link it too.
mover_lib = static_library('mover',
  'mover.c', 'mover_carry.c', 'mover_change.c', 'mover_decide.c', 'mover_names.c',
  'mover_prepare.c', 'mover_settle.c', 'mover_survey.c', 'mover_target.c', 'mover_window.c',
  include_directories: root)
