// This program does its work once, and prints the saved result.
import { appendFileSync } from "node:fs"
import { argv, stdout } from "node:process"
import { Syllecta } from "syllecta"

const receipt = await new Syllecta().once("charge", "1", () => {
  appendFileSync("runs", "ran\n")
  return argv[2]
})
stdout.write(`${receipt}\n`)
