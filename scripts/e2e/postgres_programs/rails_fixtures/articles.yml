first:
  title: First
  author: ann
