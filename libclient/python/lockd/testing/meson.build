foreach file : [
  '__init__.py', 'cell.py', 'keeper.py', 'notice.py', 'plugin.py', 'redirect.py', 'relay.py',
  'state.py',
]
  python_package += import('fs').copyfile(file, install: true, install_dir: python_dir / 'testing')
endforeach
