# `make docs` builds the manual's site with this file. The hook adds the navigation and the pages outside docs/.
site_name: Weir
site_dir: .build-docs
repo_url: !ENV [WEIR_REPOSITORY_URL, null]
site_url: !ENV [WEIR_SITE_URL, null]
edit_uri: ""
strict: true
hooks: [scripts/docs_site.py]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features: [navigation.footer, navigation.prune, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true}
