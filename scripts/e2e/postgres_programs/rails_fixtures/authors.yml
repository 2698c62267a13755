ann:
  email: Ann@example.com
  level: senior
bob:
  email: bob@example.com
