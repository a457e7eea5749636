module quorate.example/compare/load

go 1.27.0
