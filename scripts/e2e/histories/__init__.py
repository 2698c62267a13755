"""Generates, compares and shrinks the histories of postgres_histories.py."""
