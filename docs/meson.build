# Manual pages.
install_man('lockbench.1', 'lockcheck.1', 'lockctl.1', 'lockdump.1', 'lockd.8', 'lockd.conf.5')
install_man('lockd-install.8')
if cmocka.found() # So is the simulator.
  install_man('locksim.1')
endif
subdir('man3')
