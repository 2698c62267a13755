# build.py adds the navigation and the folders.
site_name: Patina
strict: true
# Links name files, so that they work without a web server.
use_directory_urls: false
# MkDocs' own search needs a web server too. search_index.py and theme/assets/search.js replace it.
plugins: []
# The pages of example files are reached through links.
not_in_nav: "*.*.md"
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
markdown_extensions:
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: "#"
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }
