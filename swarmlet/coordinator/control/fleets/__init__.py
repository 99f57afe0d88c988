"""Operations on fleets, and the loop that brings each device to what its fleet wants."""
