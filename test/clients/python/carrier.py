"""The carrier of the README's first example."""

bookings = []


def book(order):
    bookings.append(order)
    return f"track-{len(bookings)}"
