"""The program that calls functions on a node. It travels as a zip, and imports nothing of Swarmlet."""
