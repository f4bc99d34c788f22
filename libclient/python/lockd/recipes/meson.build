foreach file : ['__init__.py', 'barrier.py', 'queue.py', 'script.py']
  python_package += import('fs').copyfile(file, install: true, install_dir: python_dir / 'recipes')
endforeach
