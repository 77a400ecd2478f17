"""The ways in which an operation of a store fails."""


class StoreError(Exception):
    """The operation has failed, and the store can still be used."""


class Fatal(StoreError):
    """The store has to be closed and opened again."""


class Corrupt(Fatal):
    """The store reports that its files are damaged."""
