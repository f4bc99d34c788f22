foreach file : [
  '__init__.py', 'cancel.py', 'cell.py', 'held.py', 'jobs.py', 'leftover.py', 'locks.py', 'loop.py',
  'mirror.py', 'recipes.py', 'registration.py', 'streams.py',
]
  python_package += import('fs').copyfile(file, install: true, install_dir: python_dir / 'aio')
endforeach
