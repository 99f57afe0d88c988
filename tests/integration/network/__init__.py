"""Names, published ports and domains."""
