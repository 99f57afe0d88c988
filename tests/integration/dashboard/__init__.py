"""The dashboard in a real browser, and the API that it uses."""
